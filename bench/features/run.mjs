// Does a feature cost only what its job needs? This prints each feature's cost at two sizes, and their ratio.
//
// Each module in `groups` measures some features. The filter is a regular expression for the groups' names. On Linux:
//
//   node bench/features/run.mjs BINARY [FILTER]
import { readdirSync } from "node:fs"
import { resolve } from "node:path"
import { MissingTool } from "./support/tools.mjs"

/**
 * What a group's default export yields: each feature twice, first at its usual size.
 * @typedef {object} Figure
 * @property {string} feature
 * @property {string} via The interface, such as "HTTP" or "Godot".
 * @property {number} size
 * @property {number} cost
 * @property {string} [unit] Default: "ms", of CPU time.
 */
/** @typedef {(binary: string) => AsyncIterable<Figure>} Group */

const [binary, filter = ""] = process.argv.slice(2)
const names = readdirSync(`${import.meta.dirname}/groups`).map((file) => file.replace(/\.mjs$/, ""))
const chosen = names.filter((name) => new RegExp(filter).test(name))
if (!binary || chosen.length === 0) {
  console.error(`usage: node bench/features/run.mjs BINARY [FILTER]\nThe groups are ${names.join(", ")}.`)
  process.exit(2)
}
// Without this, a signal would skip the handlers of `exit`, which end the nodes.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1))

/** @type {Figure[]} */
const figures = []
/** @type {string[]} */
const remarks = []
for (const name of chosen) await measure(name)
printTable()
for (const remark of remarks) console.log(`\n${remark}`)
process.exit()

/** @param {string} name */
async function measure(name) {
  const began = performance.now()
  try {
    /** @type {{ default: Group }} */
    const { default: group } = await import(`./groups/${name}.mjs`)
    for await (const figure of group(resolve(binary))) figures.push(figure)
    console.error(`${name}: ${Math.round((performance.now() - began) / 1000)} s`)
  } catch (error) {
    if (error instanceof MissingTool) return void remarks.push(`Left out the group ${name}: ${error.message}.`)
    console.error(error)
    remarks.push(`The group ${name} has failed.`)
    process.exitCode = 1
  }
}

function printTable() {
  const head = ["Feature", "Interface", "Sizes", "Small", "Large", "Ratio"]
  const rows = Array.from(Map.groupBy(figures, ({ feature, via }) => `${feature}\n${via}`).values(), toRow)
  const widths = head.map((title, column) => Math.max(title.length, ...rows.map((row) => row[column].length)))
  for (const row of [head, widths.map((width) => "-".repeat(width)), ...rows]) {
    console.log(`| ${row.map((cell, column) => cell.padEnd(widths[column])).join(" | ")} |`)
  }
}

/** @param {Figure[]} pair It lacks the large size if its group has failed. */
function toRow(pair) {
  const [small, large] = pair
  const costs = [small, large].map((figure) => (figure ? `${rounded(figure.cost)} ${figure.unit ?? "ms"}` : ""))
  const sizes = pair.map(({ size }) => size.toLocaleString("en")).join("; ")
  return [small.feature, small.via, sizes, ...costs, large && small.cost > 0 ? rounded(large.cost / small.cost) : ""]
}

/** @param {number} number */
function rounded(number) {
  return number.toLocaleString("en", number < 100 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 })
}
