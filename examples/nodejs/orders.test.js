import { after, beforeEach, test } from 'node:test'
import { Kafka, Partitioners } from 'kafkajs'
import { kafka } from 'klamm/test'

// The cluster is deleted when the process exits.
const cluster = await kafka({ topics: ['orders'] })
const producer = new Kafka({ brokers: cluster.brokers }).producer({ createPartitioner: Partitioners.DefaultPartitioner })
await producer.connect()
after(() => producer.disconnect())

// Each test starts from this snapshot, in which the topic is empty.
await cluster.snapshot()
beforeEach(() => cluster.reset())

for (const order of ['apples', 'pears']) {
  test(`${order} are the only order`, async () => {
    await producer.send({ topic: 'orders', messages: [{ value: order }] })
    await cluster.wait('topic orders has exactly 1 record')
  })
}
