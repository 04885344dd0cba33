// What a user of Colyseus would add to keep each move through the loss of a machine: a write to a replicated store before
// the patch. Neither fences a former owner nor restores a room, so both do less than roomraft.
import { setTimeout as sleep } from "node:timers/promises"

/** @typedef {(key: string, value: string) => Promise<unknown>} Write Resolves once two of three processes have the value. */

const WAIT_MAX_MS = 5000
const POLL_MS = 200

/**
 * @param {string[]} urls The master comes first.
 * @param {NodeJS.Require} require
 * @returns {Promise<Write>}
 */
async function redis([master], require) {
  const client = new (require("ioredis"))(master)
  return async (key, value) => {
    const [, [error, replicas]] = await client.pipeline().set(key, value).wait(1, WAIT_MAX_MS).exec()
    if (!replicas) throw error ?? new Error("no replica has the write")
  }
}

/**
 * Writes at the leader, which is the cheapest way.
 * @param {string[]} urls
 * @param {NodeJS.Require} require
 * @returns {Promise<Write>}
 */
async function etcd(urls, require) {
  const clients = urls.map((hosts) => new (require("etcd3").Etcd3)({ hosts }))
  for (;;) {
    await sleep(POLL_MS)
    for (const client of clients) {
      const status = await client.maintenance.status().catch(() => undefined)
      if (status && status.leader === status.header.member_id) return (key, value) => client.put(key).value(value).exec()
    }
  }
}

export const stores = { redis, etcd }
