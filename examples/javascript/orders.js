// Writes orders to vtop, and reads them in a consumer group.
import { isUtf8 } from 'node:buffer'
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import './codecs.js'

/** @import { EachMessagePayload, Message } from 'kafkajs' */

export const TOPIC = 'orders'
export const GROUP = 'billing'

/** @param {string[]} brokers */
function client(brokers) {
  return new kafkajs.Kafka({
    brokers,
    // Give up on a silent node after seconds. The default for requests is 30 s.
    requestTimeout: 5000,
    connectionTimeout: 2000,
    // Retry for about 30 s, much longer than a failover takes. The default is five retries.
    retry: { retries: 30, maxRetryTime: 1000 },
    // kafkajs logs every retry as an error. The errors that it cannot overcome are thrown.
    logLevel: kafkajs.logLevel.NOTHING,
  })
}

/**
 * Creates the topic, with the cluster's default replication, unless it exists.
 * @param {kafkajs.Kafka} kafka
 * @returns {Promise<kafkajs.PartitionMetadata[]>} its partitions
 */
async function createTopic(kafka) {
  const admin = kafka.admin()
  try {
    await admin.connect()
    await admin.createTopics({ topics: [{ topic: TOPIC, numPartitions: 3 }] })
    return (await admin.fetchTopicMetadata({ topics: [TOPIC] })).topics[0].partitions
  } finally {
    await admin.disconnect()
  }
}

/**
 * Returns a client that has reached the cluster and created the topic. kafkajs skips a bootstrap
 * node that refuses connections, but fails on a node that hangs. So try each node as the first.
 * @param {string} bootstrap
 */
async function start(bootstrap) {
  const brokers = bootstrap.split(',')
  for (let first = 0; ; first++) {
    const kafka = client([...brokers.slice(first), ...brokers.slice(0, first)])
    try {
      return { kafka, partitionMetadata: await createTopic(kafka) }
    } catch (error) {
      const triedAll = error instanceof kafkajs.KafkaJSNumberOfRetriesExceeded
      if (triedAll || first === brokers.length - 1) throw error
    }
  }
}

/**
 * Yields the lines of a UTF-8 stream, without line ends and without a byte order mark.
 * readline would replace invalid bytes, and end a line at a carriage return.
 * @param {Iterable<Buffer> | AsyncIterable<Buffer>} stream
 */
export async function* decodeLines(stream) {
  let number = 0
  /** @param {Buffer} bytes */
  function decode(bytes) {
    number++
    if (!isUtf8(bytes)) throw new Error(`line ${number} is not valid UTF-8`)
    const line = bytes.toString().replace(/\r$/, '')
    return number === 1 ? line.replace(/^\uFEFF/, '') : line
  }
  let rest = Buffer.alloc(0)
  for await (const chunk of stream) {
    rest = Buffer.concat([rest, chunk])
    for (let end; (end = rest.indexOf('\n')) >= 0; rest = rest.subarray(end + 1)) {
      yield decode(rest.subarray(0, end))
    }
  }
  if (rest.length > 0) yield decode(rest)
}

/**
 * Writes lines of the form KEY VALUE, and returns their number once all are acknowledged.
 * If a line fails or stop is aborted, it waits for the orders already queued and throws.
 * @param {string} bootstrap
 * @param {Iterable<string> | AsyncIterable<string>} lines
 * @param {AbortSignal} [stop]
 * @returns {Promise<number>}
 */
export async function write(bootstrap, lines, stop) {
  const { kafka, partitionMetadata } = await start(bootstrap)
  const partitioner = kafkajs.Partitioners.DefaultPartitioner() // The same as Java's.
  const producer = kafka.producer({
    idempotent: true, // A retry does not store records twice.
    metadataMaxAge: 2000, // kafkajs does not look for a new leader after a timeout.
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
  })
  /** @type {Message[]} */
  const queue = []
  /** @type {string[]} */
  const problems = []
  let [number, queuedBytes, accepted, written] = [0, 0, 0, 0]
  const failed = new AbortController()
  const done = stop ? AbortSignal.any([stop, failed.signal]) : failed.signal

  // kafkajs can lose records in a retry if a call has several partitions, and reorder them if
  // calls for one partition overlap. So each call has one partition, and waits for the last.
  async function sendQueue() {
    const batch = queue.splice(0)
    queuedBytes = 0
    for (const { partitionId } of partitionMetadata) {
      const messages = batch.filter((message) => message.partition === partitionId)
      if (failed.signal.aborted || messages.length === 0) continue
      try {
        await producer.send({
          topic: TOPIC,
          messages,
          acks: -1, // All: an acknowledged record is on a majority of the replicas.
          timeout: 4000, // Let the leader answer before requestTimeout.
          compression: kafkajs.CompressionTypes.LZ4, // Cheap for the leader to validate.
        })
        written += messages.length
      } catch (error) {
        failed.abort()
        problems.push(`partition ${partitionId}: ${error}`)
      }
    }
  }

  let sending = Promise.resolve()
  async function queueLines() {
    for await (const line of lines) {
      if (done.aborted) break
      number++
      if (line === '') continue
      const blank = line.indexOf(' ')
      if (blank < 0 || blank === line.length - 1) {
        problems.push(`line ${number} has no value: expected KEY VALUE`)
        break
      }
      const message = { key: line.slice(0, blank), value: line.slice(blank + 1) }
      const partition = partitioner({ topic: TOPIC, partitionMetadata, message })
      // Lines that arrive during a call are sent together after it.
      if (queue.push({ ...message, partition }) === 1) sending = sending.then(sendQueue)
      accepted++
      queuedBytes += Buffer.byteLength(line)
      if (queuedBytes > 16_384) await sending // Don't read faster than we can write.
    }
  }

  try {
    await producer.connect()
    // Don't wait for another line after a failure or a stop: the input may be idle.
    if (!done.aborted) await Promise.race([once(done, 'abort'), queueLines()])
  } catch (error) {
    problems.push(error instanceof Error ? error.message : String(error))
  }
  await sending
  await producer.disconnect()
  if (stop?.aborted) problems.push('interrupted')
  if (written < accepted) {
    problems.push(`${accepted - written} orders were not acknowledged and may be missing`)
  }
  if (problems.length > 0) throw new Error(`${problems.join('; ')}; wrote ${written} orders`)
  return written
}

/**
 * Calls handle at least once for each record, until stop is aborted or handle throws.
 * @param {string} bootstrap
 * @param {(record: EachMessagePayload) => void | Promise<void>} handle
 * @param {AbortSignal} stop
 * @returns {Promise<void>}
 */
export async function read(bootstrap, handle, stop) {
  const { kafka } = await start(bootstrap) // The reader may start before the first writer.
  const fatal = new AbortController()
  const done = AbortSignal.any([stop, fatal.signal])
  const consumer = kafka.consumer({
    groupId: GROUP,
    readUncommitted: false, // Skip the records of aborted transactions.
    maxWaitTimeInMs: 1000, // An idle fetch must return before requestTimeout.
    metadataMaxAge: 2000, // kafkajs does not look for a new leader after a timeout.
    // Restart soon, because only a restart looks for a new coordinator.
    retry: { retries: 5, restartOnFailure: async () => !done.aborted },
  })

  // Don't stop a running consumer with disconnect. If a node has just left or returned, that can
  // block the event loop permanently. After this error, kafkajs commits the handled records,
  // leaves the group, disconnects and reports a crash.
  function endIfDone() {
    if (done.aborted) throw new kafkajs.KafkaJSNonRetriableError('stopped')
  }
  consumer.on(consumer.events.FETCH_START, endIfDone)
  const ended = new Promise((resolve) => {
    consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
      if (restart) return console.error(`orders: joining the group again after ${error}`)
      if (!done.aborted) fatal.abort(error)
      resolve('ended')
    })
  })

  try {
    await consumer.connect()
    // A new group starts at the oldest record.
    await consumer.subscribe({ topics: [TOPIC], fromBeginning: true })
  } catch (error) {
    await consumer.disconnect()
    throw error
  }
  await consumer.run({
    // kafkajs commits a record only after eachMessage has returned.
    eachMessage: async (record) => {
      endIfDone()
      try {
        await handle(record)
      } catch (error) {
        fatal.abort(error)
        endIfDone()
      }
    },
  })
  if (!done.aborted) await once(done, 'abort')
  if ((await Promise.race([ended, setTimeout(15_000, 'late', { ref: false })])) === 'late') {
    console.error('orders: cannot leave the group within 15 s')
  }
  fatal.signal.throwIfAborted()
}
