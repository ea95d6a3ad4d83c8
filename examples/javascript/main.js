// The command line of orders.
import { createInterface } from 'node:readline'
import { read, write } from './orders.js'

// List at least three nodes, so that a client can start while one is down.
const bootstrap = process.env.BOOTSTRAP || '127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292'

/**
 * Waits for the write, so that a closed stdout is an error before the record is committed.
 * @param {string} line
 * @returns {Promise<void>}
 */
function print(line) {
  return new Promise((resolve, reject) => {
    process.stdout.write(`${line}\n`, (error) => (error ? reject(error) : resolve()))
  })
}
process.stdout.on('error', () => {}) // print reports the error.

// readline drops the lines that arrive before its loop, so it starts only when write is ready.
async function* input() {
  yield* createInterface({ input: process.stdin, crlfDelay: Infinity })
}

try {
  const command = process.argv.slice(2).join(' ')
  if (command === 'write') {
    await print(`wrote ${await write(bootstrap, input())} orders`)
  } else if (command === 'read') {
    const stop = new AbortController()
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())
    await read(bootstrap, ({ message: m }) => print(`${m.key ?? ''} ${m.value ?? ''}`), stop.signal)
  } else {
    console.error('usage: node main.js write|read')
    process.exitCode = 2
  }
} catch (error) {
  console.error(`orders: ${error instanceof Error ? error.message : error}`)
  process.exitCode = 1
}
process.exit() // After a failover, kafkajs can leave connections and timers behind.
