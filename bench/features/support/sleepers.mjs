// Named rooms that sleep, such as players' profiles.
import { each, until } from "./work.mjs"

/** The value of `--room` for them. */
export const SLEEPERS = `profile=${import.meta.dirname}/../rooms/board.js,sleep_after_ms=1`

/**
 * Adds `profile:player0` and so on, until `count` rooms sleep.
 * @param {import("./cluster.mjs").Cluster} cluster @param {number} count
 */
export async function addSleepers(cluster, count) {
  const sleeping = () => cluster.metric("roomraft_sleeping_rooms")
  const first = (await sleeping()) || 0
  await each(count - first, 32, (index) => cluster.ask(`profile:player${first + index}`, "fill", 5))
  await until("the rooms' sleep", async () => (await sleeping()) === count)
}
