// The command line of orders.
import { decodeLines, read, write } from './orders.js'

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

// A second signal ends the program immediately.
const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

try {
  const command = process.argv.slice(2).join(' ')
  if (command === 'write') {
    await print(`wrote ${await write(bootstrap, decodeLines(process.stdin), stop.signal)} orders`)
  } else if (command === 'read') {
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
