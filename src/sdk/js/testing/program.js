// Starts `roomraft test-node`. Its lines are not a public interface, so its version must be that of this package.
import { execFile, spawn } from "node:child_process"
import { version } from "../../../gateway/web/package.json"

/** @typedef {import("node:net").Socket} Socket */
/** @typedef {import("node:child_process").ChildProcessByStdio<Socket, Socket, null>} Program */

const VERSION_TIMEOUT_MS = 30_000

export async function startProgram() {
  // A setting in the shell must not change a test.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ROOMRAFT_")))
  const found = await versionOfProgram(env)
  if (found.split(" ")[1] !== version) {
    throw new Error(`the program in the PATH is "${found}", but the npm package is ${version}: install both from one clone`)
  }
  const child = /** @type {Program} */ (spawn("roomraft", ["test-node"], { env, stdio: ["pipe", "pipe", "inherit"] }))
  // The end of its output reports both.
  for (const source of [child, child.stdin]) source.on("error", () => {})
  // Only a pending order keeps Node running, so a test that forgets `close` still ends.
  for (const handle of [child, child.stdin, child.stdout]) handle.unref()
  return child
}

/** @param {NodeJS.ProcessEnv} env @returns {Promise<string>} */
function versionOfProgram(env) {
  return new Promise((resolve, reject) => {
    execFile("roomraft", ["--version"], { env, timeout: VERSION_TIMEOUT_MS }, (error, output) => {
      if (!error) return resolve(output.trim())
      const problem = error.code === "ENOENT" ? "is not in the PATH: run `cargo install --locked --path .` in its clone" : `does not run: ${error.message}`
      reject(new Error(`the program roomraft ${problem}`))
    })
  })
}
