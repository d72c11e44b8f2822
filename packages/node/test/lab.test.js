// A cluster for each test, with a real client.
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { promisify } from 'node:util'
import kafkajs from 'kafkajs'
import { kafka } from 'klamm/test'

const client = (cluster) =>
  new kafkajs.Kafka({ brokers: cluster.brokers, logLevel: kafkajs.logLevel.NOTHING, retry: { initialRetryTime: 20 } })

test('a record is doubled when its answer is lost', async (t) => {
  const cluster = await kafka({ topics: ['orders'] })
  t.after(() => cluster.close())
  const fault = await cluster.fault('Produce topic=orders after cut')
  const producer = client(cluster).producer()
  await producer.connect()
  await producer.send({ topic: 'orders', messages: [{ value: 'a' }] })
  await producer.disconnect()
  assert.equal(await fault.hits(1), 1)
  await cluster.wait('topic orders has exactly 2 records')
  assert((await cluster.requests()).some((request) => request.api === 'Produce'))
})

test('clusters know nothing of each other, and errors say what to write', async (t) => {
  const [one, other] = await Promise.all([kafka({ topics: ['orders'] }), kafka()])
  t.after(() => Promise.all([one.close(), other.close()]))
  const registration = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ schema: '"int"' }) }
  await fetch(`${one.schemaRegistryUrl}/subjects/orders-value/versions`, registration)
  const subjects = async (cluster) => (await fetch(`${cluster.schemaRegistryUrl}/subjects`)).json()
  assert.deepEqual([await subjects(one), await subjects(other)], [['orders-value'], []])
  assert.notEqual(one.bootstrapServers, other.bootstrapServers)
  await assert.rejects(other.fault('Produce'), /has no action/)
  await assert.rejects(one.wait('topic orders has exactly 1 record', 50), /topic orders has 0 records/)
})

test('a rule that no request can reach gives a warning', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {})
  const cluster = await kafka()
  t.after(() => cluster.close())
  await cluster.fault('Produce always delay=1ms')
  await cluster.fault('Produce cut')
  assert.match(warn.mock.calls[0].arguments[0], /^klamm warning: rule 2 has no effect/)
})

test('a cluster begins with the contents of a file', async (t) => {
  const cluster = await kafka({ seed: 'test/orders.yaml' })
  t.after(() => cluster.close())
  await cluster.wait('topic orders has exactly 2 records')
  await assert.rejects(cluster.seed('missing.yaml'), /^Error: cannot read missing.yaml/)
  await assert.rejects(kafka({ seed: 'missing.yaml' }), /^Error: cannot read missing.yaml/)
})

test('a cluster is put back and forked', async (t) => {
  const cluster = await kafka({ seed: 'test/orders.yaml' })
  t.after(() => cluster.close())
  assert.equal(await cluster.snapshot('base'), 'base')
  assert.match(await cluster.snapshot(), /^c\d+$/)
  await cluster.do('recreate-topic topic=orders')
  await cluster.wait('topic orders has exactly 0 records')
  await cluster.reset()
  await cluster.wait('topic orders has exactly 2 records')
  await cluster.reset('base', { likeARestore: true })
  await cluster.wait('topic orders has exactly 2 records')
  const fork = await kafka({ from: 'base' })
  t.after(() => fork.close())
  await fork.wait('topic orders has exactly 2 records')
})

test('a week passes at once', async (t) => {
  const cluster = await kafka({ seed: 'test/orders.yaml' })
  t.after(() => cluster.close())
  const { clock } = cluster
  await clock.stop()
  const began = await clock.now()
  assert((await clock.forward('8d')).includes('group billing removed with its offsets'))
  const later = new Date(began.getTime() + 9 * 24 * 60 * 60 * 1000)
  await clock.to(later.toISOString())
  assert.deepEqual(await clock.now(), later)
  await clock.go()
})

test('clusters stay for a look at them', async () => {
  const program = "import { kafka } from 'klamm/test'; await (await kafka()).close()"
  const env = { ...process.env, KLAMM_KEEP: '1', KLAMM_LAB: '' }
  const { stderr } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { env })
  const [, pid] = /klamm keeps http:\S+ running until `kill (\d+)`/.exec(stderr)
  const [, host, port] = /klamm keeps cluster c1 at (\S+):(\d+)/.exec(stderr)
  const connection = connect(Number(port), host)
  const closed = once(connection, 'close')
  await once(connection, 'connect').finally(() => process.kill(Number(pid)))
  connection.resume()
  await closed
})

test('records come back as they were written', async (t) => {
  const cluster = await kafka({ topics: ['orders:2', 'prices:1:compact'] })
  t.after(() => cluster.close())
  const [key, timestamp] = [Buffer.from([0xff]), 1700000000000]
  await cluster.produce('orders', { key, value: { text: 'ü' }, headers: { a: null }, partition: 1, time: new Date(timestamp) })
  assert.deepEqual(await cluster.records('orders'), [
    { partition: 1, offset: 0, timestamp, key, value: Buffer.from('{"text":"ü"}'), headers: [['a', null]] },
  ])
  await cluster.produce('orders', { value: new Uint8Array([1, 2]).buffer, headers: new Map([['a', 'b']]), partition: 1 })
  const { value, headers } = (await cluster.records('orders'))[1]
  assert.deepEqual([value, headers], [Buffer.from([1, 2]), [['a', Buffer.from('b')]]])
  await assert.rejects(cluster.produce('orders', { vaule: 'a' }), /unknown record field vaule/)
  await cluster.produce('prices', { key: 'a', value: '1' }, { key: 'a', value: '2' })
  await cluster.do('compact topic=prices')
  assert.deepEqual((await cluster.records('prices')).map((record) => String(record.value)), ['2'])
  await cluster.close()
  await assert.rejects(cluster.requests(), /unknown cluster/)
})

test('settings can be Maps, and a time a Date', async () => {
  const cluster = await kafka({ topics: new Map([['orders', 3]]), config: new Map([['message.max.bytes', 200]]) })
  await cluster.produce('orders', { value: 'apples', partition: 2 })
  await assert.rejects(cluster.produce('orders', { value: 'x'.repeat(200) }), /max\.message\.bytes=200/)
  const later = new Date(Date.now() + 86_400_000)
  await cluster.clock.stop()
  await cluster.clock.to(later)
  assert.deepEqual(await cluster.clock.now(), later)
  await cluster.close()
})
