import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { startCluster } from './cluster.js'
import { decodeLines, read, TOPIC, write } from './orders.js'

/** @import { EachMessagePayload } from 'kafkajs' */

const KEYS = Array.from({ length: 10 }, (_, n) => `customer-${n}`)
const timeout = 300_000 // Only ends a test that hangs.

test('orders survive a killed leader', { timeout }, async (t) => {
  const cluster = await startCluster(t)
  /** @type {Record<string, string[]>} */
  const expected = {}
  /** @type {Record<string, string[]>} */
  const received = {}
  /** @type {Set<string>} */
  const offsets = new Set()
  const events = new EventEmitter()
  const reading = once(events, 'record')
  const stop = new AbortController()

  /** @param {EachMessagePayload} record */
  function handle({ partition, message }) {
    // The group may deliver an offset again. An order that is stored twice has two offsets.
    if (!offsets.has(`${partition}/${message.offset}`)) {
      offsets.add(`${partition}/${message.offset}`)
      const values = (received[String(message.key)] ??= [])
      values.push(String(message.value))
    }
    events.emit('record')
    if (KEYS.every((key) => received[key]?.at(-1) === 'end')) stop.abort()
  }

  /** @type {(key: string, value: string) => string} */
  const line = (key, value) => {
    const values = (expected[key] ??= [])
    values.push(value)
    return `${key} ${value}`
  }

  const reader = read(cluster.bootstrap, handle, stop.signal)

  /** @type {(start: number, end: number) => Iterable<string>} */
  const lines = function* (start, end) {
    for (let n = start; n < end; n++) yield line(KEYS[n % KEYS.length], `order ${n}`)
  }

  async function* linesAndKill() {
    yield* lines(0, 2000)
    await Promise.race([reading, reader])
    const { killed } = await cluster.killLeader(TOPIC, 0)
    yield* lines(2000, 4000)
    await killed
    yield* lines(4000, 6000)
  }

  try {
    assert.equal(await write(cluster.bootstrap, linesAndKill()), 6000)
    // The reader has seen everything once it has seen this last record of each key.
    const ends = KEYS.map((key) => line(key, 'end'))
    await write(cluster.bootstrap, ends)
    await reader
  } finally {
    stop.abort()
  }

  assert.deepEqual(received, expected)
})

test('write stops at a line without a value', { timeout }, async (t) => {
  const { bootstrap } = await startCluster(t)
  const lines = ['ann tea', '', 'bob', 'eve milk']
  await assert.rejects(write(bootstrap, lines), /line 3 has no value.*; wrote 1 orders$/)
})

test('write stops while the input is idle', { timeout }, async (t) => {
  const { bootstrap } = await startCluster(t)
  const stop = new AbortController()
  async function* lines() {
    yield 'ann tea'
    stop.abort()
    await new Promise(() => {})
  }
  await assert.rejects(write(bootstrap, lines(), stop.signal), /interrupted; wrote 1 orders$/)
})

test('input is unchanged or refused', async () => {
  /** @param {Buffer} bytes */
  function decode(bytes) {
    const chunks = [...bytes].map((byte) => Buffer.of(byte))
    return Readable.from(decodeLines(chunks)).toArray()
  }
  const text = '\uFEFFann café\r\n\nbob a\rb'
  assert.deepEqual(await decode(Buffer.from(text)), ['ann café', '', 'bob a\rb'])
  const latin1 = Buffer.from('ann tea\nbob café\n', 'latin1')
  await assert.rejects(decode(latin1), /line 2 is not valid UTF-8/)
})

test('a failed order is delivered again', { timeout }, async (t) => {
  const { bootstrap } = await startCluster(t)
  await write(bootstrap, ['ann tea'])
  const stop = new AbortController()
  const fail = () => Promise.reject(new Error('disk full'))
  await assert.rejects(read(bootstrap, fail, stop.signal), /disk full/)
  await write(bootstrap, ['ann milk'])

  /** @type {string[]} */
  const values = []
  /** @param {EachMessagePayload} record */
  function handle({ message }) {
    values.push(String(message.value))
    stop.abort()
  }
  await read(bootstrap, handle, stop.signal)
  assert.equal(values[0], 'tea')
})
