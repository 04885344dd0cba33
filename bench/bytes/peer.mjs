// The patches of @colyseus/schema for a game's views, with the smallest types that fit them.
import { execFileSync } from "node:child_process"
import { createRequire } from "node:module"
import { pathToFileURL } from "node:url"

/** @typedef {{ Type: any, Collection?: any, inner: Record<string, Shape> }} Shape */

/** @param {string} folder Where the package is installed. */
export async function install(folder) {
  execFileSync("npm", ["install", "--silent", "--prefix", folder, "@colyseus/schema@5"])
  return import(pathToFileURL(createRequire(`${folder}/`).resolve("@colyseus/schema")).href)
}

/**
 * Returns the size of each patch.
 * @param {any} library @param {object[]} views @param {boolean} isRounded To 16 bits over a field's range, or else to a `float32`.
 */
export function patchSizes(library, views, isRounded) {
  library.Encoder.BUFFER_SIZE = 256 * 1024
  const shape = shapeOf(library, views, isRounded)
  const state = fill(new shape.Type(), views[0], shape)
  const encoder = new library.Encoder(state)
  encoder.encodeAll()
  return views.slice(1).map((view) => {
    encoder.discardChanges()
    fill(state, view, shape)
    // One byte says that it is a patch.
    return 1 + encoder.encode().length
  })
}

/** @param {any} library @param {any[]} records All values that one type must hold. @param {boolean} isRounded @returns {Shape} */
function shapeOf(library, records, isRounded) {
  const { schema, t, ArraySchema, MapSchema } = library
  /** @type {Record<string, Shape>} */
  const inner = {}
  const typeOf = (/** @type {string} */ key) => {
    const all = records.map((record) => record[key])
    if (typeof all[0] === "object") {
      const isMap = key.endsWith("ById")
      inner[key] = { ...shapeOf(library, all.flatMap(Object.values), isRounded), Collection: isMap ? MapSchema : ArraySchema }
      return (isMap ? t.map : t.array)(inner[key].Type)
    }
    if (typeof all[0] !== "number") return t[typeof all[0]]()
    const [min, max] = [all.reduce((a, b) => Math.min(a, b)), all.reduce((a, b) => Math.max(a, b))]
    if (all.every(Number.isInteger)) return min >= 0 && max < 256 ? t.uint8() : t.int16()
    return isRounded ? t.quantized({ min, max }) : t.float32()
  }
  return { Type: schema(Object.fromEntries(Object.keys(records[0]).map((key) => [key, typeOf(key)]))), inner }
}

/** @param {any} target @param {object} record @param {Shape} shape */
function fill(target, record, { inner }) {
  for (const [key, value] of Object.entries(record)) {
    const shape = inner[key]
    if (!shape) {
      target[key] = value
      continue
    }
    const items = (target[key] ??= new shape.Collection())
    if (Array.isArray(value)) {
      if (value.length < items.length) items.clear()
      value.forEach((item, at) => (at < items.length ? fill(items[at], item, shape) : items.push(fill(new shape.Type(), item, shape))))
      continue
    }
    for (const id of Array.from(items.keys())) if (!(id in value)) items.delete(id)
    for (const id in value) {
      if (items.has(id)) fill(items.get(id), value[id], shape)
      else items.set(id, fill(new shape.Type(), value[id], shape))
    }
  }
  return target
}
