// A patch and the render that follows it, in React and Vue. Each thing is a component, which draws nothing.
// The packages come by NODE_PATH, or from `npm ci` in .config.
import { createRequire, registerHooks } from "node:module"
import { pathToFileURL } from "node:url"
import { recordings } from "../support/recordings.mjs"
import { replay } from "../support/replay.mjs"
import { MissingTool } from "../support/tools.mjs"
import { ownTime, settled } from "../support/work.mjs"

/** @typedef {(room: import("roomraft").Room) => { after: (update: () => void) => unknown, unmount: () => void }} Mount */

const require = createRequire(new URL("../../../.config/package.json", import.meta.url))

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  process.env.NODE_ENV = "production"
  const frameworks = { React: await react(), Vue: vue() }
  // React's DOM renderer reads these.
  using page = new DisposableStack()
  Object.assign(globalThis, { window: { HTMLIFrameElement: class {} } })
  page.defer(() => Reflect.deleteProperty(globalThis, "window"))
  for (const { shape, change, size, messages } of await recordings(binary)) {
    for (const [via, mount] of Object.entries(frameworks)) {
      yield { feature: `patch and render, ${shape}, ${change}`, via, size, cost: await settled(() => renderCost(messages, mount), 50) }
    }
  }
}

/** @param {ArrayBuffer[]} messages @param {Mount} mount */
async function renderCost([state, ...patches], mount) {
  await using client = await replay(state)
  const { after, unmount } = mount(client.room)
  const ms = await ownTime(async () => {
    for (const patch of patches) await after(() => client.give(patch))
  })
  unmount()
  return ms / patches.length
}

/** @returns {Promise<Mount>} */
async function react() {
  const [{ createElement, memo }, { flushSync }, { createRoot }] = ["react", "react-dom", "react-dom/client"].map(load)
  const url = pathToFileURL(require.resolve("react")).href
  const hooks = registerHooks({ resolve: (name, context, next) => next(name === "react" ? url : name, context) })
  const { useRoomState } = await import("../../../src/gateway/web/roomraft-react.js").finally(() => hooks.deregister())
  const Thing = memo(() => null)
  const World = (/** @type {any} */ { room }) =>
    Object.entries(useRoomState(room).things).map(([key, thing]) => createElement(Thing, { key, thing }))
  return (room) => {
    const root = createRoot({ nodeType: 1, tagName: "div", ownerDocument: null, addEventListener() {} })
    flushSync(() => root.render(createElement(World, { room })))
    return { after: flushSync, unmount: () => root.unmount() }
  }
}

/** @returns {Mount} */
function vue() {
  const { createRenderer, h, nextTick, shallowRef } = load("vue")
  const node = () => ({})
  const { render } = createRenderer({ createElement: node, createComment: node, parentNode: node, nextSibling() {}, insert() {}, remove() {} })
  const Thing = { props: ["thing"], render: () => null }
  return (room) => {
    const [state, container] = [shallowRef(room.state), {}]
    room.onState((next) => (state.value = next))
    const things = () => Object.entries(state.value.things).map(([key, thing]) => h(Thing, { key, thing }))
    render(h({ render: () => h("div", things()) }), container)
    return { after: (update) => nextTick(update()), unmount: () => render(null, container) }
  }
}

/** @param {string} name */
function load(name) {
  try {
    require.resolve(name)
  } catch {
    throw new MissingTool(`it needs the package ${name}, so run \`npm ci\` in .config`)
  }
  return require(name)
}
