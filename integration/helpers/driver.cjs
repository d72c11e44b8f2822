// Driver of the Node.js helpers: see test_helpers.py.
const { createInterface } = require('node:readline')
const { startKafka } = require('index.js')
const { kafka } = require('test.js')

async function main(kind, ...settings) {
  process.on('SIGINT', () => {})
  const options = {}
  for (const setting of settings) {
    const [form, name, value] = setting.split('=')
    if (form === 'config') options.config = { ...options.config, [name]: value }
    else if (form === 'topic') options.topics = [...(options.topics ?? []), name]
    else if (form === 'map') options.topics = { ...options.topics, [name]: Number(value) }
    else if (form === 'string') options.topics = name
    else options[form] = Number(name)
  }
  const cluster = await (kind === 'lab' ? kafka(options) : startKafka(options))
  console.log('ready', cluster.bootstrapServers)
  for await (const line of createInterface(process.stdin)) {
    const [command, value] = line.split(' ')
    await (value ? cluster[command]('orders', { value }) : cluster[command]())
    console.log('done')
  }
}

main(...process.argv.slice(2))
