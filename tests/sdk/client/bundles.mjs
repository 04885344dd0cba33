// What pages and stack traces see of the generated scripts.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { test } from "node:test"

const SCRIPTS = [
  ["roomraft.js", ["Client", "RoomraftError", "createClient", "showStatus"], "#takeSeat(", "resolveAddress"],
  ["roomraft-steps.js", ["checkSteps", "interpolate", "predict", "serverClock"], "#warnsAt", "blend"],
]

for (const [file, exported, privateName, functionName] of SCRIPTS) {
  const url = new URL(`../../../src/gateway/web/${file}`, import.meta.url)

  test(`${file} has the released exports`, async () => {
    const names = Object.entries(await import(url)).map(([key, { name }]) => [key, name])
    assert.deepEqual(names, exported.map((name) => [name, name]))
  })

  test(`${file} keeps the names of classes, functions and private members`, () => {
    const script = readFileSync(url, "utf8")
    assert.equal(script.match(/class\s+_\w+/g), null, "esbuild renames a class that refers to itself by name")
    assert.ok(script.includes(privateName))
    assert.ok(script.includes(`function ${functionName}(`))
  })
}
