// Tests of the installed package with a real client.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import { startKafka } from 'klamm'

test('produces and consumes a record', async () => {
  const broker = await startKafka({ topics: ['orders:3'] })
  const kafka = new kafkajs.Kafka({ brokers: broker.brokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic: 'orders', messages: [{ value: 'hello' }] })
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: 'g' })
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  const value = await new Promise((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => { resolve(String(message.value)) } }).catch(reject)
  })
  await consumer.disconnect()
  const ready = await fetch(`${broker.adminUrl}/readyz`)
  const subjects = await (await fetch(`${broker.schemaRegistryUrl}/subjects`)).json()
  await broker.stop()
  assert.deepEqual(subjects, [])
  assert.equal(value, 'hello')
  assert.equal(ready.status, 200)
})

test('an error shows the log', async () => {
  await assert.rejects(startKafka({ config: { 'num.partitions': 'many' } }), /exited with code 1:\n.*num\.partitions/)
})

test('an unknown option is reported', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {})
  await (await startKafka({ topic: ['orders'] })).stop()
  assert.match(warn.mock.calls[0].arguments[0], /topic is an unknown option: expected topics,/)
})

test('the command names a KLAMM_BIN that is missing, and finds one on the PATH', () => {
  const run = (KLAMM_BIN) => spawnSync('node_modules/.bin/klamm', ['hello'], { env: { ...process.env, KLAMM_BIN }, encoding: 'utf8' })
  const { status, stderr } = run('/missing')
  assert.deepEqual([status, stderr], [1, 'spawn /missing ENOENT\n'])
  assert.equal(run('echo').stdout, 'hello\n')
})

test('the broker exits with a killed parent', async () => {
  const program = `import { startKafka } from 'klamm'
    console.log((await startKafka()).bootstrapServers)
    setInterval(() => {}, 1000)`
  const parent = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['ignore', 'pipe', 'inherit'] })
  const [line] = await once(parent.stdout, 'data')
  const [host, port] = String(line).trim().split(':')
  const accepts = async () => {
    const socket = connect(Number(port), host)
    try {
      await once(socket, 'connect')
      return true
    } catch {
      return false
    } finally {
      socket.destroy()
    }
  }
  assert.ok(await accepts())
  parent.kill('SIGKILL')
  const deadline = Date.now() + 30_000
  while (await accepts()) {
    assert.ok(Date.now() < deadline, 'the broker is still there')
    await sleep(50)
  }
})
