// A fixture for node:test that gives a test its own vtop cluster. Copy it into your project.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import kafkajs from 'kafkajs'

/**
 * @typedef {object} Cluster
 * @property {string} bootstrap
 * @property {(topic: string, partition: number) => Promise<{ killed: Promise<unknown> }>} killLeader
 *   Freezes the partition's leader, and kills it a moment later. The requests that you send
 *   meanwhile are in flight when the node dies. The node restarts, but can be killed only once.
 */

/**
 * Starts three nodes on free ports. They stop after the test, and their data is deleted.
 * @param {import('node:test').TestContext} t
 * @returns {Promise<Cluster>}
 */
export async function startCluster(t) {
  const vtopd = process.env.VTOPD || 'vtopd'
  const flags = ['--port-base', '0', '--ephemeral', '--exit-with-parent', '-o', 'json']
  const child = spawn(vtopd, ['dev', ...flags], { stdio: ['ignore', 'pipe', 'inherit'] })
  await once(child, 'spawn').catch((/** @type {unknown} */ cause) => {
    throw new Error(`cannot start ${vtopd}; put vtopd on PATH or set VTOPD`, { cause })
  })
  const exited = once(child, 'exit')
  t.after(async () => {
    child.kill('SIGTERM')
    await exited
  })

  // vtopd prints one line when the cluster is ready.
  const line = await createInterface({ input: child.stdout })[Symbol.asyncIterator]().next()
  if (line.done) {
    await exited
    const status = child.exitCode ?? child.signalCode
    throw new Error(`${vtopd} dev exited with status ${status} before it was ready`)
  }
  /** @type {{ bootstrap: string, nodes: { kafka: string, pid: number }[] }} */
  const { bootstrap, nodes } = JSON.parse(line.value)
  const pids = new Map(nodes.map((node) => [node.kafka, node.pid]))

  return {
    bootstrap,
    async killLeader(topic, partition) {
      const admin = new kafkajs.Kafka({ brokers: bootstrap.split(',') }).admin()
      try {
        await admin.connect()
        const { topics } = await admin.fetchTopicMetadata({ topics: [topic] })
        const id = topics[0].partitions.find((p) => p.partitionId === partition)?.leader
        const leader = (await admin.describeCluster()).brokers.find((b) => b.nodeId === id)
        const address = `${leader?.host}:${leader?.port}`
        const pid = pids.get(address)
        if (pid === undefined) throw new Error(`no process is known for the leader at ${address}`)
        pids.delete(address)
        process.kill(pid, 'SIGSTOP')
        return { killed: setTimeout(500).then(() => process.kill(pid, 'SIGKILL')) }
      } finally {
        await admin.disconnect()
      }
    },
  }
}
