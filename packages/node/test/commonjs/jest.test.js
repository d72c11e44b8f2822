// The installed package in Jest without any configuration, which loads only CommonJS.
const { expect, test } = require('@jest/globals')
const { startKafka } = require('klamm')
const { kafka } = require('klamm/test')

const TIMEOUT_MS = 120_000

test('starts a broker, whatever the application sets for its clients', async () => {
  process.env.KAFKA_COMPRESSION_TYPE = 'none'
  const broker = await startKafka()
  const ready = await fetch(`${broker.adminUrl}/readyz`)
  await broker.stop()
  expect(ready.status).toBe(200)
  expect(broker.log()).toContain('KAFKA_COMPRESSION_TYPE has no effect')
}, TIMEOUT_MS)

test('gives a test its own cluster', async () => {
  const cluster = await kafka({ topics: ['orders'] })
  await cluster.produce('orders', { value: 'apples' })
  const records = await cluster.records('orders')
  await cluster.close()
  expect(records.map((record) => String(record.value))).toEqual(['apples'])
}, TIMEOUT_MS)
