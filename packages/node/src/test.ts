import { execFile } from 'node:child_process'
import { Agent, request } from 'node:http'
import { binary, startKafka } from './index.js'
import { fromLine, toLine, type Line, type NewRecord, type StoredRecord } from './records.js'
import { type Config, entries, topicList, type Topics, WARNING } from './settings.js'

export type { Data, NewRecord, StoredRecord } from './records.js'

export interface ClusterOptions {
  /** Topics to create: `orders`, `orders:3`, `orders:3:compact`, or `{ orders: 3 }`. */
  topics?: Topics
  /** Broker configuration, such as `{ 'log.retention.ms': 60000 }`. */
  config?: Config
  /** Number of brokers; 1 by default. */
  nodes?: number
  /** YAML file with topics, schemas, records, offsets and ACLs that the cluster begins with. */
  seed?: string
  /** Snapshot that the cluster is made from. */
  from?: string
}

/** Request of a client, as the broker saw it. */
export interface SeenRequest {
  at_ms: number
  took_us: number
  client: string
  api: string
  version: number
  about: string
  errors: string[]
}

/** Rule about requests. */
export interface Fault {
  /** Waits until the rule has changed so many requests, and returns their number. Rejects if an event of the rule has failed. */
  hits(atLeast?: number, timeoutMs?: number): Promise<number>
  /** Removes the rule. Requests that it holds go on. */
  remove(): Promise<void>
}

export interface ResetOptions {
  /** Does the same as the restore of a backup, after which clients meet ids and epochs that they do not expect. */
  likeARestore?: boolean
}

/** Time of a cluster, which decides about retention, sessions and transactions. */
export interface Clock {
  /** Returns the time. */
  now(): Promise<Date>
  /** Stops the clock. */
  stop(): Promise<void>
  /** Lets the clock run again. */
  go(): Promise<void>
  /**
   * Puts the clock forward, such as by `7d`, and returns what was removed or expired.
   * Members of groups stay, unless `7d sessions=expire` says otherwise.
   */
  forward(by: string): Promise<string[]>
  /** Puts the clock forward to a time such as `2027-01-01T00:00:00Z`, and returns what was removed or expired. */
  to(time: string | Date): Promise<string[]>
}

/** Cluster for a test. */
export interface TestCluster extends AsyncDisposable {
  /** Address for Kafka clients. */
  readonly bootstrapServers: string
  /** The same as a list, for kafkajs. */
  readonly brokers: string[]
  /** URL of the cluster's schema registry, which starts when its first client connects. */
  readonly schemaRegistryUrl: string
  readonly clock: Clock
  /** Fills the cluster with the topics, schemas, records, offsets and ACLs of a YAML file. */
  seed(file: string): Promise<void>
  /** Appends records to a topic that exists, and returns when they are acknowledged. */
  produce(topic: string, ...records: NewRecord[]): Promise<void>
  /** The records that a read_committed consumer gets, by partition and offset. */
  records(topic: string): Promise<StoredRecord[]>
  /** Keeps the state of the cluster under a name, by default its own, and returns that. */
  snapshot(name?: string): Promise<string>
  /** Puts the cluster back into the state of a snapshot, by default that of its own name. Clients go on. */
  reset(snapshot?: string, options?: ResetOptions): Promise<void>
  /** Adds a rule such as `Produce topic=orders after cut`. */
  fault(rule: string): Promise<Fault>
  /** Lets the requests go that a rule with `hold=NAME` holds. */
  release(name: string): Promise<void>
  /** Does something to the cluster, such as `delete-records topic=orders before=100`. */
  do(event: string): Promise<void>
  /** Waits until something is true, such as `group billing has no lag`. */
  wait(condition: string, timeoutMs?: number): Promise<void>
  /** The last requests of clients, the oldest first. */
  requests(): Promise<SeenRequest[]>
  /** Deletes the cluster with its data. */
  close(): Promise<void>
}

const TIMEOUT_MS = 30_000
/** True if clusters stay after their tests, for a look at them. */
const KEEP = process.env['KLAMM_KEEP'] === '1'

let started: Promise<string> | undefined

/** Address of the lab: that of KLAMM_LAB, or of a broker that ends with this process. */
function lab(): Promise<string> {
  started ??= process.env['KLAMM_LAB']
    ? Promise.resolve(process.env['KLAMM_LAB'])
    : start()
  return started
}

async function start(): Promise<string> {
  const { adminUrl, pid } = await startKafka({ lab: true, keep: KEEP })
  if (KEEP) console.error(`klamm keeps ${adminUrl} running until \`kill ${String(pid)}\``)
  return adminUrl
}

function fill(bootstrapServers: string, file: string, now: string): Promise<void> {
  return new Promise((resolve, reject) => {
    execFile(binary(), ['seed', file, '--bootstrap-server', bootstrapServers, '--now', now], (error, _, stderr) => {
      if (error) {
        reject(new Error(stderr.trim() || error.message))
        return
      }
      if (stderr) console.warn(`klamm seed: ${stderr.trim()}`)
      resolve()
    })
  })
}

async function send(agent: Agent | false, method: string, path: string, body?: unknown): Promise<unknown> {
  const address = await lab()
  const url = new URL(path, address.includes('://') ? address : `http://${address}`)
  const [status, text] = await new Promise<[number, string]>((resolve, reject) => {
    const sent = request(url, { method, agent }, (response) => {
      const warning = response.headers['klamm-warning']
      if (typeof warning === 'string') console.warn(WARNING + warning)
      let text = ''
      response.setEncoding('utf8')
      response.on('data', (part: string) => (text += part))
      response.on('end', () => { resolve([response.statusCode ?? 0, text]) })
      response.on('error', reject)
    })
    sent.on('error', reject)
    sent.end(body === undefined ? undefined : JSON.stringify(body))
  })
  const answer: unknown = /^[[{]/.test(text) ? JSON.parse(text) : undefined
  if (status >= 400) {
    const reason = (answer as { error?: string } | undefined)?.error
    throw new Error(reason ?? `status ${String(status)}: start klamm with --lab`)
  }
  return answer
}

/**
 * Makes a cluster for a test. It ends with `close()`, with `await using`, or with this process.
 * With KLAMM_KEEP=1 it stays, and a line on standard error says where.
 */
export async function kafka({ seed, topics, config, ...others }: ClusterOptions = {}): Promise<TestCluster> {
  const wishes = { ...others, topics: topicList(topics ?? []), config: Object.fromEntries(entries(config ?? {})), keep: KEEP }
  if ('keep' in others) console.warn(`${WARNING}keep has no effect: set KLAMM_KEEP=1`)
  // The cluster ends when this connection closes, however that comes.
  const connection = new Agent({ keepAlive: true, maxSockets: 1 })
  const made = (await send(connection, 'POST', '/lab/clusters', wishes)) as {
    name: string
    bootstrap_servers: string
    schema_registry_url: string
    warnings: string[]
  }
  for (const warning of made.warnings) console.warn(WARNING + warning)
  if (KEEP) console.error(`klamm keeps cluster ${made.name} at ${made.bootstrap_servers}`)
  const ask = (method: string, path: string, body?: unknown) =>
    send(false, method, `/lab/clusters/${encodeURIComponent(made.name)}${path}`, body)
  const close = async () => {
    // The cluster or its broker may be gone already.
    if (!KEEP) await ask('DELETE', '').catch(() => undefined)
    connection.destroy()
  }
  const recordsOf = (topic: string) => `/topics/${encodeURIComponent(topic)}/records`
  const change = async (text: string) => ((await ask('POST', '/clock', text)) as { happened: string[] }).happened
  const now = async () => ((await ask('GET', '/clock')) as { now: string }).now
  if (seed !== undefined) {
    try {
      await fill(made.bootstrap_servers, seed, await now())
    } catch (error) {
      await close()
      throw error
    }
  }
  return {
    bootstrapServers: made.bootstrap_servers,
    brokers: made.bootstrap_servers.split(','),
    schemaRegistryUrl: made.schema_registry_url,
    clock: {
      async now() { return new Date(await now()) },
      async stop() { await change('stop') },
      async go() { await change('go') },
      forward: (by) => change(`forward ${by}`),
      to: (time) => change(`to ${typeof time === 'string' ? time : time.toISOString()}`),
    },
    seed: async (file) => fill(made.bootstrap_servers, file, await now()),
    async produce(topic, ...records) { await ask('POST', recordsOf(topic), { records: records.map(toLine) }) },
    async records(topic) { return ((await ask('GET', recordsOf(topic))) as Line[]).map(fromLine) },
    async snapshot(name) { return ((await ask('POST', '/snapshots', { name })) as { name: string }).name },
    async reset(snapshot, { likeARestore = false } = {}) {
      await ask('POST', '/reset', { snapshot, like_a_restore: likeARestore })
    },
    async fault(rule) {
      const { id } = (await ask('POST', '/faults', rule)) as { id: number }
      return {
        async hits(atLeast = 0, timeoutMs = TIMEOUT_MS) {
          const query = `atleast=${String(atLeast)}&timeout=${String(timeoutMs)}ms`
          return ((await ask('GET', `/faults/${String(id)}/hits?${query}`)) as { hits: number }).hits
        },
        async remove() { await ask('DELETE', `/faults/${String(id)}`) },
      }
    },
    async release(name) { await ask('POST', '/release', name) },
    async do(event) { await ask('POST', '/events', event) },
    async wait(condition, timeoutMs = TIMEOUT_MS) { await ask('POST', `/wait?timeout=${String(timeoutMs)}ms`, condition) },
    async requests() { return (await ask('GET', '/requests')) as SeenRequest[] },
    close,
    [Symbol.asyncDispose]: close,
  }
}
