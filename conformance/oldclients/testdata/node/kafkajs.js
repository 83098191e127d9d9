const { Kafka, CompressionCodecs, CompressionTypes, logLevel } = require('kafkajs')
CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')
const [address, topic, codecs, count, total] = process.argv.slice(2)

async function main () {
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING, connectionTimeout: 30000 })
  const producer = kafka.producer()
  await producer.connect()
  for (const codec of codecs.split(',')) {
    const messages = Array.from({ length: count }, (_, i) => ({ key: `${codec}-${i}`, value: `${codec}-${i}`.repeat(20) }))
    await producer.send({ topic, messages, compression: ['none', 'gzip', 'snappy'].indexOf(codec) })
  }
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 200 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  let left = Number(total)
  await new Promise(resolve => consumer.run({
    eachMessage: async ({ message }) => {
      console.log(`${message.offset} ${message.key} ${message.value}`)
      if (--left === 0) resolve()
    }
  }))
  await consumer.disconnect()
}
main()
