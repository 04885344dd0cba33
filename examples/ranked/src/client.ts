import { sha256 } from "@noble/hashes/sha2.js"
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js"
import { createClient } from "roomraft"
import type { ClientTypes } from "roomraft/room"
import type board from "./board"
import type duel from "./duel"
import type profile from "./profile"

type Rooms = { board: ClientTypes<typeof board>; duel: ClientTypes<typeof duel>; profile: ClientTypes<typeof profile> }

// A page on plain http:// has neither crypto.randomUUID nor crypto.subtle.
localStorage.guest ??= `guest:${crypto.getRandomValues(new Uint32Array(8)).join("-")}`
const token: string = localStorage.guest

export const playerId = `guest-${bytesToHex(sha256(utf8ToBytes(token))).slice(0, 32)}`
export const client = createClient<Rooms>("/play", { token })
