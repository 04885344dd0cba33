// The bytes of a patch and the server's time for it, by the number of rows that a view shows.
import { Cluster } from "../support/cluster.mjs"

const CHANGES = [
  { feature: "one value changes in a map", isMap: true, input: "score" },
  { feature: "one key moves in a map", isMap: true, input: "climb" },
  { feature: "one value changes in a list", isMap: false, input: "score" },
  { feature: "a list shifts by a twentieth", isMap: false, input: "shift" },
]

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  using cluster = await Cluster.start(binary, { rooms: [`rows=${import.meta.dirname}/../rooms/rows.js`] })
  await cluster.rest()
  for (const { feature, isMap, input } of CHANGES) {
    for (const size of [100, 5000]) {
      const ada = await cluster.player()
      await ada.join({ roomType: "rows", private: true, options: { size, isMap } })
      await ada.request(input)
      let [bytes, patches] = [0, 0]
      ada.onBinary = ({ byteLength }) => ([bytes, patches] = [bytes + byteLength, patches + 1])
      yield { feature, via: "script", size, cost: await cluster.cost(() => ada.request(input)) }
      yield { feature, via: "patch", size, cost: bytes / patches, unit: "bytes" }
      await ada.leave()
    }
  }
}
