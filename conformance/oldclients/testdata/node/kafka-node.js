const { promisify } = require('util')
const { KafkaClient, Producer, KeyedMessage, ConsumerGroup } = require('kafka-node')
const [kafkaHost, topic, codecs, count, total] = process.argv.slice(2)

const producer = new Producer(new KafkaClient({ kafkaHost }))
producer.once('ready', async () => {
  for (const codec of codecs.split(',')) {
    const messages = Array.from({ length: count }, (_, i) => new KeyedMessage(`${codec}-${i}`, `${codec}-${i}`.repeat(20)))
    await promisify(producer.send).call(producer, [{ topic, partition: 0, messages, attributes: ['none', 'gzip'].indexOf(codec) }])
  }
  const consumer = new ConsumerGroup({ kafkaHost, groupId: topic, fromOffset: 'earliest', autoCommit: false }, topic)
  const records = []
  consumer.on('message', async record => {
    if (records.push(record) !== Number(total)) return
    records.sort((a, b) => a.offset - b.offset) // it decompresses wrappers concurrently
    const commit = { topic, partition: 0, offset: records.at(-1).offset + 1, metadata: '' }
    await promisify(consumer.sendOffsetCommitRequest).call(consumer, [commit])
    process.stdout.write(records.map(r => `${r.offset} ${r.key} ${r.value}\n`).join(''), () => process.exit())
  })
})
