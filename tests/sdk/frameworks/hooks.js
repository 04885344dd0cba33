// A page with every hook. `shown()` is what it has rendered.
import Refresh from "./refresh.js"
import { createElement, StrictMode, useState } from "react"
import { createRoot } from "react-dom/client"
import { Client, createClient } from "roomraft"
import { useMessage, useOwn, useRoom, useRoomState, useStatus, useTimeLeft } from "roomraft/react"

const main = document.querySelector("main")
const root = createRoot(main)
const clients = { recommended: createClient(location.host), plain: new Client(location.host) }
const errors = []
console.error = (...parts) => errors.push(parts.join(" "))

/** The component, as it is after this many edits of its file. */
function edited(edits) {
  function Table({ client = "recommended", code, isOff }) {
    const join = (signal) =>
      code ? clients[client].join(code, { signal }) : clients[client].joinOrCreate("sync", { private: true, signal })
    const { room, error } = useRoom(!isOff && join, [client, code])
    const [state, own, status] = [useRoomState(room), useOwn(room), useStatus(room)]
    const [heard, setHeard] = useState("")
    useMessage(room, "word", ({ data }) => setHeard(heard + data))
    const seconds = Math.ceil(useTimeLeft(room, "timer") / 1_000)
    globalThis.room = room
    const [player, round, card] = [room?.playerId, state?.shared.round, own?.secret?.card]
    return JSON.stringify({ edits, player, status, round, card, heard, seconds, error: error?.code })
  }
  Refresh.register(Table, "Table")
  return Table
}

const Table = edited(0)
Object.assign(globalThis, {
  clients,
  errors,
  shown: () => JSON.parse(main.textContent || "{}"),
  render: (props) => root.render(createElement(StrictMode, null, props && createElement(Table, props))),
  edit: (edits) => void Refresh.performReactRefresh(edited(edits)),
})
globalThis.render({})
