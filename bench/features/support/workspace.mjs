import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { createInterface } from "node:readline"

/** A temporary folder, and the processes that use it. They end with `using`, or with this process. */
export class Workspace {
  folder = mkdtempSync(`${tmpdir()}/features-`)
  /** @type {import("node:child_process").ChildProcess[]} */
  #children = []
  #remove = () => {
    for (const child of this.#children) child.kill("SIGKILL")
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 })
  }

  constructor() {
    process.on("exit", this.#remove)
  }

  /** Returns the file's path. @param {string} name @param {string | Uint8Array} content */
  write(name, content) {
    writeFileSync(`${this.folder}/${name}`, content)
    return `${this.folder}/${name}`
  }

  /**
   * Starts a server, and returns its process id once it prints that it is ready.
   * @param {string} program @param {string[]} words @param {Record<string, string>} [env]
   */
  async start(program, words, env) {
    const child = this.#spawn(program, words, env)
    await once(child, "spawn")
    for await (const line of createInterface({ input: child.stdout })) {
      if (!/\bready\b/i.test(line)) continue
      setImmediate(() => child.stdout.resume())
      return Number(child.pid)
    }
    throw new Error(`${program} has ended before it was ready`)
  }

  /**
   * Runs a program to its end, and returns what it has printed.
   * @param {string} program @param {string[]} words @param {Record<string, string>} [env]
   */
  async run(program, words, env) {
    const child = this.#spawn(program, words, env)
    const [lines, [code]] = await Promise.all([child.stdout.setEncoding("utf8").toArray(), once(child, "exit")])
    if (code !== 0) throw new Error(`${program} ${words.join(" ")} has failed: ${lines.join("")}`)
    return lines.join("")
  }

  [Symbol.dispose]() {
    process.off("exit", this.#remove)
    this.#remove()
  }

  /** @param {string} program @param {string[]} words @param {Record<string, string>} [env] */
  #spawn(program, words, env) {
    // The user's own settings could name a real cluster.
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("ROOMRAFT_"))
    const child = spawn(program, words, { env: { ...Object.fromEntries(inherited), ...env }, stdio: ["ignore", "pipe", "inherit"] })
    this.#children.push(child)
    return child
  }
}
