// The manual's lines for Vue, with the room in a `ref`.
import { room, state } from "manual"
import { createApp, h, ref } from "vue"

const held = ref(room)
const clicks = () => state.value.shared.clicks ?? 0
const onClick = () => held.value.send("set", { shared: { clicks: clicks() + 1 } })
createApp(() => h("button", { onClick }, `${clicks()} clicks`)).mount("main")
globalThis.room = room
