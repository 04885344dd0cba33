import { createClient, type ReadonlyRooms, type RoomOf } from "roomraft"
import type { ClientTypes } from "roomraft/room"
import type rules from "./rules"

type Rooms = { cards: ClientTypes<typeof rules> }
export const client = createClient<Rooms>("/play")

export type CardsRoom = RoomOf<ReadonlyRooms<Rooms>, "cards">
