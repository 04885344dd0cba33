// The C# client in Mono, by the number of things in the state: see clients/Replay.cs.
import { globSync } from "node:fs"
import { figuresIn, recordingsAsJson } from "../support/recordings.mjs"
import { need } from "../support/tools.mjs"
import { Workspace } from "../support/workspace.mjs"

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  for (const program of ["mcs", "mono"]) need(program)
  using workspace = new Workspace()
  const program = `${workspace.folder}/replay.exe`
  const sources = globSync(["../clients/Replay.cs", "../../../src/sdk/csharp/Runtime/**/*.cs"], { cwd: import.meta.dirname })
  await workspace.run("mcs", ["-optimize", `-out:${program}`, ...sources.map((path) => `${import.meta.dirname}/${path}`)])
  yield* figuresIn(await workspace.run("mono", [program, workspace.write("recordings.json", await recordingsAsJson(binary))]))
}
