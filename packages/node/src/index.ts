/// <reference lib="esnext.disposable" preserve="true" />
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { binary } from './binary.js'
import { type Config, entries, topicList, type Topics, WARNING } from './settings.js'

export { binary }

export interface KafkaOptions {
  /** Topics to create: `orders`, `orders:3`, `orders:3:compact`, or `{ orders: 3 }`. */
  topics?: Topics
  /** Broker configuration, such as `{ 'log.retention.ms': 60000 }`. */
  config?: Config
  /** Directory that keeps the data after the broker has stopped. */
  dataDir?: string
  /** Port for clients; a free one by default. */
  port?: number
  /** Serves the lab at the admin URL, for `klamm/test`. */
  lab?: boolean
  /** Lets the broker run on after this process, until it is killed. */
  keep?: boolean
  /** Milliseconds to wait until the broker is ready; 60,000 by default. */
  startTimeout?: number
}

/** A running broker. */
export interface KafkaBroker extends AsyncDisposable {
  /** Address for Kafka clients, as HOST:PORT. */
  readonly bootstrapServers: string
  /** The same address as a list, for kafkajs. */
  readonly brokers: string[]
  /** URL of the schema registry, which starts when its first client connects. */
  readonly schemaRegistryUrl: string
  /** Base URL of /metrics, /healthz and /readyz. */
  readonly adminUrl: string
  /** Process ID of the broker. */
  readonly pid: number
  /** Returns the last log lines of the broker. */
  log(): string
  /** Stops the broker. */
  stop(): Promise<void>
}

type Klamm = ChildProcessByStdio<Writable, Readable, Readable>

const READY = /^klamm ready: kafka=(\S+)(?: admin=(\S+))?(?: schema-registry=(\S+))?/
const OPTIONS: (keyof KafkaOptions)[] = ['topics', 'config', 'dataDir', 'port', 'lab', 'keep', 'startTimeout']
const LOG_LINES = 50
const START_TIMEOUT_MS = 60_000
const STOP_TIMEOUT_MS = 30_000

function commandLine({ port = 0, dataDir, topics = [], config = {}, lab = false, keep = false }: KafkaOptions): string[] {
  return [
    ...['--listen', `127.0.0.1:${String(port)}`, '--admin-listen', '127.0.0.1:0'],
    ...(keep ? [] : ['--end-with-stdin']),
    ...(dataDir === undefined ? ['--ephemeral'] : ['--data-dir', dataDir]),
    ...(lab ? ['--lab'] : []),
    ...topicList(topics).flatMap((topic) => ['--topic', topic]),
    ...entries(config).flatMap(([key, value]) => ['--override', `${key}=${String(value)}`]),
  ]
}

async function terminate(klamm: Klamm): Promise<void> {
  if (klamm.exitCode !== null || klamm.signalCode !== null) return
  const exited = once(klamm, 'exit')
  klamm.kill('SIGTERM')
  const timer = setTimeout(() => klamm.kill('SIGKILL'), STOP_TIMEOUT_MS)
  await exited
  clearTimeout(timer)
}

/** Starts a broker and resolves when it is ready. Unless it is to be kept, it exits with this process, even if that is killed. */
export async function startKafka(options: KafkaOptions = {}): Promise<KafkaBroker> {
  for (const name of Object.keys(options).filter((name) => !OPTIONS.some((known) => known === name))) {
    console.warn(`${WARNING}${name} is an unknown option: expected ${OPTIONS.join(', ')}`)
  }
  // The broker then ignores the KAFKA_* variables of the application under test.
  const shared = process.env.KLAMM_SHARED_ENVIRONMENT ?? ''
  const registry = process.env.KLAMM_SCHEMA_REGISTRY ?? ''
  const env = {
    ...process.env,
    KLAMM_SHARED_ENVIRONMENT: shared || '1',
    KLAMM_SCHEMA_REGISTRY: registry || 'on-demand',
    // Makes the broker prefer configured listeners, print warnings, and leave this process's group.
    KLAMM_TEST_HELPER: '1',
  }
  // The broker exits when its standard input closes, so it outlives this process only if it is to be kept.
  const klamm: Klamm = spawn(binary(), commandLine(options), { env, stdio: ['pipe', 'pipe', 'pipe'] })
  const lines: string[] = []
  const log = () => lines.join('\n')
  createInterface(klamm.stderr).on('line', (line) => {
    lines.push(line)
    if (lines.length > LOG_LINES) lines.shift()
  })
  const timeout = options.startTimeout ?? START_TIMEOUT_MS
  let timer: NodeJS.Timeout | undefined
  const [kafka, adminUrl, schemaRegistryUrl] = await new Promise<[string, string, string]>((resolve, reject) => {
    createInterface(klamm.stdout).on('line', (line) => {
      if (line.startsWith(WARNING)) console.warn(line)
      const ready = READY.exec(line)
      if (ready) resolve([ready[1] ?? '', ready[2] ?? '', ready[3] ?? ''])
    })
    klamm.on('error', reject)
    klamm.on('close', (code, signal) => {
      reject(new Error(`klamm exited with ${signal ?? `code ${String(code)}`}:\n${log()}`))
    })
    timer = setTimeout(() => {
      reject(new Error(`klamm was not ready within ${String(timeout)} ms:\n${log()}`))
      void terminate(klamm)
    }, timeout)
  }).finally(() => {
    clearTimeout(timer)
  })
  // The broker does not keep this process alive.
  klamm.unref()
  for (const pipe of [klamm.stdin, klamm.stdout, klamm.stderr]) (pipe as unknown as Socket).unref()
  const stop = () => terminate(klamm)
  const pid = klamm.pid ?? 0
  return { bootstrapServers: kafka, brokers: [kafka], schemaRegistryUrl, adminUrl, pid, log, stop, [Symbol.asyncDispose]: stop }
}
