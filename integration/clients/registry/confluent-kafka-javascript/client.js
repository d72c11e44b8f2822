// The serializers of @confluentinc/schemaregistry, with @confluentinc/kafka-javascript. ../setup describes the arguments.
const { readFileSync } = require('node:fs')
const { create, createFileRegistry, createMutableRegistry, fromBinary, fromJsonString, toJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const { KafkaJS: { Kafka, logLevel } } = require('@confluentinc/kafka-javascript')
// The package's index also loads the cloud SDKs, which are not installed.
const { RestError } = require('@confluentinc/schemaregistry/dist/rest-error')
const { SchemaRegistryClient } = require('@confluentinc/schemaregistry/dist/schemaregistry-client')
const { AvroDeserializer, AvroSerializer } = require('@confluentinc/schemaregistry/dist/serde/avro')
const { JsonDeserializer, JsonSerializer } = require('@confluentinc/schemaregistry/dist/serde/json')
const { ProtobufDeserializer, ProtobufSerializer } = require('@confluentinc/schemaregistry/dist/serde/protobuf')
const { SerdeType } = require('@confluentinc/schemaregistry/dist/serde/serde')

const [action, format, bootstrap, url, ...rest] = process.argv.slice(2)
const kafka = new Kafka({ kafkaJS: { brokers: [bootstrap], logLevel: logLevel.NOTHING } })
const registry = new SchemaRegistryClient({ baseURLs: [url] })

const descriptors = version => createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(`order-${version}.pb`)))

// Registers a version in Avro or JSON Schema, after the schema that it refers to, and returns its id.
async function register (topic, version) {
  const [schemaType, name] = format === 'avsc' ? ['AVRO', 'shop.Customer'] : ['JSON', 'customer.json']
  const subject = 'javascript-customer'
  const customer = { schemaType, schema: readFileSync(`customer.${format}`, 'utf8') }
  await registry.register(subject, customer)
  const references = [{ name, subject, version: await registry.getVersion(subject, customer) }]
  return registry.register(`${topic}-value`, { schemaType, schema: readFileSync(`order-${version}.${format}`, 'utf8'), references })
}

async function serialize (topic, version, record) {
  if (format === 'proto') {
    const order = descriptors(version).getMessage('shop.Order')
    const serializer = new ProtobufSerializer(registry, SerdeType.VALUE, { autoRegisterSchemas: true, registry: createMutableRegistry(order) })
    return serializer.serialize(topic, fromJsonString(order, record))
  }
  const Serializer = format === 'avsc' ? AvroSerializer : JsonSerializer
  const serializer = new Serializer(registry, SerdeType.VALUE, { useSchemaId: await register(topic, version), validate: true })
  return serializer.serialize(topic, JSON.parse(record))
}

function deserializer () {
  if (format === 'proto') {
    const protobuf = new ProtobufDeserializer(registry, SerdeType.VALUE, {})
    const own = descriptors(2)
    // It decodes with the writer's descriptor from the registry, so a message can lack fields of version 2.
    return async (topic, value) => {
      const { $typeName, ...fields } = await protobuf.deserialize(topic, value)
      return toJson(own.getMessage($typeName), create(own.getMessage($typeName), fields))
    }
  }
  const Deserializer = format === 'avsc' ? AvroDeserializer : JsonDeserializer
  const serde = new Deserializer(registry, SerdeType.VALUE, { useLatestVersion: true, validate: true })
  return (topic, value) => serde.deserialize(topic, value)
}

async function write (topic, ...records) {
  const producer = kafka.producer()
  await producer.connect()
  while (records.length > 0) {
    try {
      await producer.send({ topic, messages: [{ value: await serialize(topic, ...records.splice(0, 2)) }] })
      console.log('written')
    } catch (error) {
      if (!(error instanceof RestError)) throw error
      console.log(`refused ${error.status}`)
    }
  }
  await producer.disconnect()
}

async function read (count, ...topics) {
  const consumer = kafka.consumer({ kafkaJS: { groupId: 'javascript', fromBeginning: true }, 'fetch.wait.max.ms': 100 })
  await consumer.connect()
  await consumer.subscribe({ topics })
  // Decoded afterwards, as the consumer would retry a record whose handler fails.
  const records = []
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ topic, message }) => {
      if (records.push([topic, message.value]) === Number(count)) resolve()
    }
    consumer.run({ eachMessage }).catch(reject)
  })
  await consumer.disconnect()
  const deserialize = deserializer()
  for (const [topic, value] of records) console.log(JSON.stringify(await deserialize(topic, value)))
}

({ write, read })[action](...rest)
