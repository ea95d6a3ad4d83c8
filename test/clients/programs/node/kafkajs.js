// The test program for kafkajs, with its usual codec packages. The line protocol is in test/clients/doc.go.
'use strict'

const fs = require('fs')
const readline = require('readline')
const { createRequire } = require('module')

// The packages are installed outside the repository. The driver passes their location.
const need = createRequire(process.env.VTOP_NODE_MODULES + '/')
const { Kafka, CompressionTypes, CompressionCodecs, logLevel } = need('kafkajs')
const lz4 = need('lz4js')
const xxh32 = need('lz4js/xxh32')
const { ZstdCodec } = need('zstd-codec')

// lz4js marks its blocks as dependent, which Kafka and vtop refuse. A single block depends on nothing, so lz4Frame
// corrects the flag and the header's checksum.
function lz4Frame(plain) {
  const blockSize = 4 << 20, flags = 4, checksum = 6, independent = 0x20
  if (plain.length > blockSize) {
    throw new Error(`${plain.length} bytes do not fit into one lz4 block`)
  }
  const frame = Buffer.from(lz4.compress(plain))
  frame[flags] |= independent
  frame[checksum] = xxh32.hash(0, frame, flags, checksum - flags) >> 8
  return frame
}

CompressionCodecs[CompressionTypes.Snappy] = need('kafkajs-snappy')
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: async encoder => lz4Frame(encoder.buffer),
  decompress: async buffer => Buffer.from(lz4.decompress(buffer)),
})
const zstd = new Promise(resolve => ZstdCodec.run(resolve))
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  compress: async encoder => Buffer.from(new (await zstd).Streaming().compress(encoder.buffer)),
  decompress: async buffer => Buffer.from(new (await zstd).Streaming().decompress(buffer)),
})
const codecs = { '': 'None', gzip: 'GZIP', snappy: 'Snappy', lz4: 'LZ4', zstd: 'ZSTD' }

class Unsupported extends Error {}

const write = event => process.stdout.write(JSON.stringify(event) + '\n')
const sleep = ms => new Promise(resolve => setTimeout(resolve, ms))
const value = id => String(id).padStart(8, '0') + '-' + 'vtop'.repeat(16)
const brokers = process.argv[2].split(',')
const { VTOP_USER: username, VTOP_PASSWORD: password, VTOP_CA: ca } = process.env
const login = username ? { ssl: { ca: fs.readFileSync(ca) }, sasl: { mechanism: 'scram-sha-512', username, password } } : {}

function open(id) {
  // The default of five retries ends after ten seconds, and a node may need that long to return on a busy machine.
  return new Kafka({
    ...login, brokers, clientId: 'kafkajs-program', logLevel: logLevel.WARN, retry: { retries: 30, maxRetryTime: 2000 },
    logCreator: () => ({ log }) => write({ id, warn: `${log.message} ${log.error || ''}` }),
  })
}

async function create_topic(command) {
  const admin = open(command.id).admin()
  await admin.connect()
  await admin.createTopics({
    topics: [{ topic: command.topic, numPartitions: command.ranges, replicationFactor: command.replicas }],
  })
  await admin.disconnect()
}

// produce sends in small batches: kafkajs has no linger of its own, each send is one request.
async function produce(command, stop) {
  const producer = open(command.id).producer({ idempotent: !!command.idempotent, maxInFlightRequests: command.idempotent ? 1 : undefined })
  await producer.connect()
  const started = Date.now()
  let acked = 0
  for (let n = 0; !stop.asked && !(command.count && n === command.count);) {
    const due = command.per_second ? Math.floor(((Date.now() - started) * command.per_second) / 1000) - n : 100
    const batch = Math.min(due, 100, command.count ? command.count - n : 100)
    if (batch <= 0) {
      await sleep(5)
      continue
    }
    const messages = []
    for (let i = 0; i < batch; i++, n++) {
      messages.push({ value: value((command.first || 0) + n) })
    }
    await producer.send({ topic: command.topic, acks: -1, compression: CompressionTypes[codecs[command.codec || '']], messages })
    acked += batch
  }
  await producer.disconnect()
  return acked
}

async function spread(command, stop) {
  const { id, topics } = command
  const producer = open(id).producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const send = topicMessages => producer.sendBatch({ topicMessages }).then(
    () => write({ id, records: topicMessages.map(({ messages }) => [0, -1, messages[0].value]) }),
    e => write({ id, warn: `${e.name}: ${e.message}` }))
  const calls = [], last = {}
  const inTurn = one => (last[one.topic] = Promise.resolve(last[one.topic]).then(() => send([one])))
  for (let n = 0; !stop.asked; await sleep((1000 * topics.length) / command.per_second)) {
    const round = topics.map(topic => ({ topic, messages: [{ value: value(n++) }] }))
    calls.push(...(command.apart ? round.map(inTurn) : [send(round)]))
  }
  await Promise.all(calls)
  await producer.disconnect()
}

// run consumes until stop or count. A crash from which kafkajs does not restart counts as an application error.
// `on` is called with the consumer before it runs, and `each` with the records read.
async function run(command, stop, config, { on, each }) {
  const consumer = open(command.id).consumer(config)
  let n = 0
  const crashed = new Promise((_, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => {
      if (!payload.restart) reject(payload.error)
      else write({ id: command.id, warn: 'restarts after: ' + payload.error })
    })
  })
  let lastMetadata = 0
  consumer.on(consumer.events.REQUEST, ({ payload }) => {
    if (payload.apiName === 'Metadata') lastMetadata = Date.now()
  })
  on(consumer)
  await consumer.connect()
  await consumer.subscribe({ topics: [command.topic], fromBeginning: !(command.op === 'group' && command.reset_to_end) })
  await consumer.run({
    autoCommit: false,
    eachBatch: async context => {
      const messages = await each(context, messages => {
        write({ id: command.id, records: messages.map(m => [context.batch.partition, Number(m.offset), m.value.toString()]) })
      })
      n += messages.length
    },
  })
  const ended = (async () => {
    while (!stop.asked && !(command.count && n >= command.count)) await sleep(20)
    // disconnect never returns if kafkajs is replacing its fetchers, which it does when the list of brokers has changed.
    while (stop.asked && Date.now() - lastMetadata < 1500) await sleep(20)
  })()
  await Promise.race([ended, crashed])
  await consumer.disconnect()
}

// consume uses a group, because kafkajs requires one. It commits nothing and tracks its own positions, because
// kafkajs rejoins the group after every leader change and would restart from the committed offsets. It reads only
// committed records by default.
function consume(command, stop) {
  const next = {}
  const on = consumer => consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    for (const partition of payload.memberAssignment[command.topic] || []) {
      if (next[partition] !== undefined) consumer.seek({ topic: command.topic, partition, offset: String(next[partition]) })
    }
  })
  const each = async ({ batch }, got) => {
    const messages = batch.messages.filter(m => BigInt(m.offset) >= (next[batch.partition] || 0n)) // of a batch fetched before it joined
    got(messages)
    if (messages.length) next[batch.partition] = BigInt(messages[messages.length - 1].offset) + 1n
    return messages
  }
  return run(command, stop, { groupId: `kafkajs-${process.pid}-${command.id}`, maxWaitTimeInMs: 500 }, { on, each })
}

// group commits every batch in eachBatch. A commit during a rebalance makes kafkajs rejoin.
function group(command, stop) {
  if (command.protocol === 'consumer') throw new Unsupported('it speaks the classic protocol only')
  if (command.instance) throw new Unsupported('it has no static members')
  const config = { groupId: command.group, sessionTimeout: 6000, heartbeatInterval: 1000, rebalanceTimeout: 10000, maxWaitTimeInMs: 500 }
  const each = async ({ batch, commitOffsetsIfNecessary }, got) => {
    got(batch.messages)
    const offset = String(BigInt(batch.lastOffset()) + 1n)
    await commitOffsetsIfNecessary({ topics: [{ topic: batch.topic, partitions: [{ partition: batch.partition, offset }] }] })
    return batch.messages
  }
  return run(command, stop, config, { on: () => {}, each })
}

async function transact(command, stop) {
  const producer = open(command.id).producer({ transactionalId: command.transactional_id, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  for (const [i, ending] of command.endings.entries()) {
    const first = (command.first || 0) + i * command.count
    const read = command.source && await readSource(command, stop)
    const values = read ? read.map(m => m.value) : Array.from({ length: command.count }, (_, n) => value(first + n))
    const transaction = await producer.transaction()
    await transaction.send({ topic: command.topic, messages: values.map(value => ({ value })) })
    if (read) {
      const partitions = [{ partition: 0, offset: String(BigInt(read.at(-1).offset) + 1n) }]
      await transaction.sendOffsets({ consumerGroupId: command.group, topics: [{ topic: command.source, partitions }] })
    }
    while (i === command.endings.length - 1 && !stop.asked) await sleep(20)
    await transaction[ending]()
  }
  await producer.disconnect()
}

// readSource leaves the group before the commit, because kafkajs does not name the member in TxnOffsetCommit.
async function readSource(command, stop) {
  const read = []
  const each = async ({ batch }) => {
    read.push(...batch.messages)
    return batch.messages
  }
  await run({ ...command, topic: command.source }, stop, { groupId: command.group, maxWaitTimeInMs: 500 }, { on: () => {}, each })
  return read
}

const ops = { create_topic, produce, spread, consume, group, transact }
const stops = {}

async function serve(command) {
  stops[command.id] = { asked: false }
  const done = { id: command.id, done: true }
  try {
    done.acked = (await ops[command.op](command, stops[command.id])) || 0
  } catch (e) {
    if (e instanceof Unsupported) done.unsupported = e.message
    else done.error = `${e.name}: ${e.message}`
  }
  write(done)
}

write({ id: 0, hello: { client: 'kafkajs', version: need('kafkajs/package.json').version } })
const running = []
const lines = readline.createInterface({ input: process.stdin })
lines.on('line', line => {
  const command = JSON.parse(line)
  if (command.op === 'stop') stops[command.of].asked = true
  else running.push(serve(command))
})
lines.on('close', async () => {
  for (const stop of Object.values(stops)) stop.asked = true
  await Promise.allSettled(running)
  process.exit(0)
})
