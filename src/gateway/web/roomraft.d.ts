/** What a player of roomraft needs, in browsers and in Node 20 or later. */

/** Finds rooms on the servers of one cluster. Each room has a connection of its own. */
export class Client {
  /**
   * @param addresses One address such as `wss://play.example.com`, or several. Without a scheme it is that of the page.
   * @throws TypeError if there is no address, or no WebSocket class.
   */
  constructor(addresses: string | string[], options?: ClientOptions)

  /**
   * Takes a seat in any open room of this type, or in a new one.
   *
   * This and the other calls retry all addresses for 10 s, then make one last attempt. Each attempt runs to its own timeout,
   * so a silent server makes them take longer. They fail with a {@link RoomraftError}.
   */
  joinOrCreate(roomType: string, options?: JoinOptions): Promise<Room>

  /** Takes a seat in this very room; `NOT_FOUND` if it does not exist, is full or locked. */
  join(roomId: string, options?: Pick<JoinOptions, "playerData">): Promise<Room>

  /** Watches this room without a seat: it is seen and heard as by all players. */
  watch(roomId: string): Promise<Room>

  /** Takes a seat again, for example after the page was loaded anew; `token` is the {@link Room.token} of before. */
  reconnect(token: string): Promise<Room>

  /** Lists the rooms of all servers, the oldest first. */
  list(query?: RoomQuery): Promise<RoomInfo[]>

  /** Describes one room; `NOT_FOUND` if it does not exist. */
  info(roomId: string): Promise<RoomInfo>
}

export interface ClientOptions {
  /** The class of its connections, for Node without one: that of the package `ws`. Default: the global one. */
  WebSocket?: new (url: string) => any
  /** The player's login, or a function that gets one: it is asked again for each connection. */
  token?: string | (() => string | Promise<string>)
}

export interface JoinOptions {
  /** What a new room gets from the player who creates it. */
  options?: unknown
  /** The player's data in the room. */
  playerData?: unknown
  /** Only rooms with these attributes; a new room gets them. */
  metadata?: Record<string, unknown>
  /** `true`: a new room that is in no list. Others {@link Client.join} it by its id, which ends in eight letters and digits. */
  private?: boolean
}

/** A seat in a room. It is kept when the connection is lost: the room then looks for a server by itself. */
export interface Room {
  /** The room's id, for others to {@link Client.join}. */
  readonly id: string
  /** The player's id in the room; it stays the same. */
  readonly playerId: string
  /** Whoever has it has the seat: keep it secret. For {@link Client.reconnect}. */
  readonly token: string
  readonly status: Status
  /** The server that the player is connected to; empty while there is none. */
  readonly address: string
  /** The last measured way to the server and back in milliseconds; `undefined` until it is known. */
  readonly ping: number | undefined

  /**
   * Sends a message to the room.
   *
   * While `reconnecting` messages wait and are sent in order afterwards, up to 200 of them and 64 KiB.
   * @returns `false` if the message was not taken: too many wait already, or the player has left.
   */
  send(type: string, data?: unknown): boolean

  /**
   * Calls `handler` for each message of this type. What came before the first handler was added is not lost.
   * @returns A function that removes the handler.
   */
  onMessage<T = any>(type: string, handler: (data: T) => void): () => void

  /** The same for binary messages. */
  onBinary(handler: (data: ArrayBuffer) => void): () => void

  /**
   * What all players see of the room; `undefined` if the room shows no state. Do not change it: the server sends only what
   * changes.
   */
  readonly state: any
  /**
   * What only this player sees, such as a hand of cards. When it changes, `onMessage("$own", …)` hears of it; of `undefined`
   * if there is nothing any more after a lost connection.
   */
  readonly own: any

  /**
   * Calls `handler` soon with the present {@link state}, and again whenever that has changed. `changes` has only what is
   * new, and `null` for what is gone. Where it is the whole state, as after a lost connection, nothing else is there any more.
   */
  onState<T = any>(handler: (state: T, changes: any) => void): () => void

  /**
   * Calls `handler` when {@link status} changes. Also if the room's server was lost while the connection stayed: then the
   * status is still `playing`, and `uncertain` has what that server may not have handled.
   */
  onStatus(handler: (status: Status, detail: StatusDetail) => void): () => void

  /**
   * Gives the seat up. It never fails: without a connection the seat falls free after the room's grace period.
   */
  leave(): Promise<void>
}

/**
 * - `playing`: the player has its seat and a connection.
 * - `reconnecting`: the connection was lost, or the room has moved. For a minute all servers are asked for the seat.
 * - `left`: the player has left, was removed, or did not find its seat again. This is final.
 */
export type Status = "playing" | "reconnecting" | "left"

export interface StatusDetail {
  /** Why; `undefined` if all is well or the player has left by itself. */
  error: RoomraftError | undefined
  /** Messages that may or may not have reached the room: only the game knows whether to send them again. */
  uncertain: Message[]
  /** Messages that waited for a connection and were never sent. */
  unsent: Message[]
}

export interface Message {
  type: string
  data?: any
}

export interface RoomQuery {
  roomType?: string
  /** `true`: rooms with a free seat; `false`: full ones. */
  hasSpace?: boolean
  /** `true`: rooms that take new players; `false`: locked ones. */
  notLocked?: boolean
  /** Only rooms with all these attributes. */
  metadata?: Record<string, unknown>
  /** The maximum number of rooms. */
  limit?: number
  /** How many rooms to skip. */
  offset?: number
}

export interface RoomInfo {
  roomId: string
  roomType: string
  playerCount: number
  maxPlayers: number
  locked: boolean
  metadata: Record<string, unknown>
  /** In answers to {@link Client.info}, if the server that was asked runs the room. */
  players?: { id: string }[]
}

/** Why a call failed, or a room was left. */
export class RoomraftError extends Error {
  constructor(code: string, message: string)
  /**
   * - `NOT_FOUND`: there is no such room type, room or seat, or the room is full or locked.
   * - `INVALID_REQUEST`: a field is missing or wrong, or the room refused the player.
   * - `UNAUTHORIZED`: the server needs another login.
   * - `REMOVED`: the room has ended or removed the player; the message has its reason.
   * - `UNAVAILABLE`, `RATE_LIMITED`, `TIMEOUT`, `CONNECTION_CLOSED`: no server could help in time: try again later.
   * - `INTERNAL_ERROR`: a fault of the server or of the room.
   */
  readonly code: string
}
