// The programs that a group needs besides the binary.
import { existsSync } from "node:fs"

/** Leaves a group out, and does not fail the run. */
export class MissingTool extends Error {}

/** @param {string} program @throws {MissingTool} */
export function need(program) {
  const isFound = process.env.PATH?.split(":").some((folder) => existsSync(`${folder}/${program}`))
  if (!isFound) throw new MissingTool(`it needs ${program} in the PATH`)
}
