// The Godot client, headless, by the number of things in the state: see clients/replay.gd.
import { cpSync } from "node:fs"
import { figuresIn, recordingsAsJson } from "../support/recordings.mjs"
import { need } from "../support/tools.mjs"
import { Workspace } from "../support/workspace.mjs"

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  need("godot")
  using workspace = new Workspace()
  const home = `${workspace.folder}/.home`
  const env = { GODOT_SILENCE_ROOT_WARNING: "1", XDG_CACHE_HOME: home, XDG_CONFIG_HOME: home, XDG_DATA_HOME: home }
  /** @param {string[]} words */
  const godot = (...words) => workspace.run("godot", ["--headless", "--no-header", "--path", workspace.folder, ...words], env)
  workspace.write("project.godot", "config_version=5\n")
  cpSync(`${import.meta.dirname}/../../../src/sdk/godot/addons`, `${workspace.folder}/addons`, { recursive: true })
  cpSync(`${import.meta.dirname}/../clients/replay.gd`, `${workspace.folder}/replay.gd`)
  await godot("--import")
  yield* figuresIn(await godot("--script", "replay.gd", "--", workspace.write("recordings.json", await recordingsAsJson(binary))))
}
