/** The roomraft client for browsers, workers, Node 26 or later, and other runtimes with a WebSocket class and timers. */

/**
 * Makes a {@link Client}, whose states TypeScript knows to be read-only.
 * @throws TypeError as the constructor does.
 */
export function createClient<Rooms = any>(addresses: string | readonly string[], options?: ClientOptions): Client<ReadonlyRooms<Rooms>>

/**
 * Tells the player in a bar at the bottom of the page while the room reconnects, and when its seat is lost. The bar then has a
 * button "Return", which reloads the page. Its class is `roomraft-status`. For other words, use {@link Room.onStatus}.
 * @returns A function that removes the bar for good.
 */
export function showStatus(room: Pick<Room, "onStatus">): () => void

/** A description of rooms with read-only states. A room of {@link createClient} is a `RoomOf<ReadonlyRooms<Rooms>, Type>`. */
export type ReadonlyRooms<Rooms> = unknown extends Rooms ? any : { [Type in keyof Rooms]: WithReadonlyStates<Rooms[Type]> }

/**
 * Finds and joins rooms in one cluster. Each room has its own connection.
 *
 * All methods retry temporary failures at every address until {@link ClientOptions.timeoutMs} has passed, and reject with a
 * {@link RoomraftError}. A call that takes a seat rejects with a `TypeError` for an unknown option.
 *
 * `Rooms` may describe the game: a {@link RoomTypes} for each room type. TypeScript then checks names and data.
 */
export class Client<Rooms = any> {
  /**
   * @param addresses One or more of: a URL (`wss://play.example.com/game`), a host (`example.com:3000`), which gets `wss:`
   * on an `https:` page and `ws:` elsewhere, or a path relative to the page (`/game`, `./game`). One is
   * enough: the client learns the public addresses of a few other servers with each join.
   * @throws TypeError if an address or option is missing or invalid, or if there is no WebSocket class.
   */
  constructor(addresses: string | readonly string[], options?: ClientOptions)

  /** Joins an open room of this type, or creates one. */
  joinOrCreate<Type extends keyof Rooms & string>(roomType: Type, options?: JoinOptions): Promise<RoomOf<Rooms, Type>>

  /**
   * Creates a room of this type and joins it, even if others are open. It is listed unless it is `private`.
   * {@link JoinOptions.newSeat} defaults to `true` here.
   */
  create<Type extends keyof Rooms & string>(roomType: Type, options?: JoinOptions): Promise<RoomOf<Rooms, Type>>

  /**
   * Joins a room by its id or code, or by a link that has one after its `#`. Rejects with `NOT_FOUND` if it does not exist, is
   * full or is locked.
   */
  join<Type extends keyof Rooms>(
    roomId: string,
    options?: Pick<JoinOptions, "playerData" | "signal" | "newSeat" | "seatName">,
  ): Promise<RoomOf<Rooms, Type>>

  /**
   * Joins the named room of a type with this key, and creates it if there is none. The key is any text of 1 to 72 bytes.
   * Rejects with `INVALID_REQUEST` if the game does not let this player create it.
   */
  joinNamed<Type extends keyof Rooms & string>(
    roomType: Type,
    key: string,
    options?: Pick<JoinOptions, "playerData" | "signal" | "newSeat" | "seatName">,
  ): Promise<RoomOf<Rooms, Type>>

  /** Joins as a spectator, who takes no seat and receives the state and broadcasts. The room's `checkJoin` may refuse it. */
  watch<Type extends keyof Rooms>(roomId: string, options?: Pick<JoinOptions, "playerData">): Promise<RoomOf<Rooms, Type>>

  /**
   * Waits in a queue, without a time limit, and joins the match that it finds. The player keeps its waiting time when a
   * server fails. Rejects with `NOT_FOUND` if there is no such queue or it is full, and with `INVALID_REQUEST` if the game
   * refuses the player or the same login enters the queue again.
   */
  findMatch<Type extends keyof Rooms>(
    queue: string,
    options?: MatchOptions,
  ): Promise<RoomOf<Rooms, Type> & { readonly team: number }>

  /**
   * Resumes a session with its {@link Room.token}, or takes a reserved seat. Logs in first if it can. The room
   * does not repeat what an earlier client may have had, and says `$missed` instead. If the seat has just ended, the room
   * gives its last state and messages, and then the status `left`. See also {@link ClientOptions.keepSeat}.
   */
  reconnect<Type extends keyof Rooms>(token: string): Promise<RoomOf<Rooms, Type>>

  /** Lists the rooms of all servers, oldest first. A long list takes several requests. */
  list(query?: RoomQuery): Promise<RoomInfo[]>

  /**
   * Calls `handler` with the rooms that match, up to the oldest 1,000, and again with a new array after each change. It
   * reconnects until it is stopped.
   * @returns After the first call, a function that stops watching. Rejects with `NOT_FOUND` for an unknown room type.
   */
  watchRooms(query: Omit<RoomQuery, "limit" | "offset">, handler: (rooms: RoomInfo[]) => void): Promise<() => void>

  /** Describes one room. Rejects with `NOT_FOUND` if it does not exist. */
  info(roomId: string): Promise<RoomInfo>
}

export interface ClientOptions {
  /** The WebSocket class, such as a wrapper of WeChat's `wx.connectSocket`. Default: the global one. */
  WebSocket?: new (url: string) => any
  /** The player's login token, or a function that returns it. The function is called for each login. */
  token?: string | (() => string | Promise<string>)
  /**
   * Makes each update of {@link Room.state} and {@link Room.own} a new object, as React needs. Earlier states never change,
   * and share unchanged parts with later ones. Default: `true`. With `false`, they may be updated in place.
   */
  immutableState?: boolean
  /**
   * Also freezes the states deeply, so that a change such as `deck.shift()` throws instead of corrupting later states. It
   * implies `immutableState`, and costs only what an update changes. Default: the value of `immutableState`.
   */
  freezeState?: boolean
  /**
   * Asks for much smaller updates of arrays whose items shift, such as a chat or bullets. An object in an array then follows
   * its item to the new index, and the `changes` of {@link Room.onState} have the whole array if anything was inserted or
   * removed, even at the same length. The server recognises items by their values, so key them by an id, never by their object.
   * Default: `true`. With `false`, objects keep their index in an array of unchanged length.
   */
  listShifts?: boolean
  /**
   * The timeout of a join or request in milliseconds, including retries and redirects. An accepted join waits up to as long
   * again for the room's first state. The transfer of a large message does not count. Default: 10,000.
   */
  timeoutMs?: number
  /**
   * For a client that is one player. A {@link Client.findMatch} then replaces the running one in the same queue, and taking
   * a match's seat ends those in other queues. They reject with the reason `replaced`. With the same options, the new call
   * keeps the waiting time and the seat. Default: `true`. Turn it off for bots and shared screens.
   */
  singleSearch?: boolean
  /**
   * Keeps seats in `localStorage` for a reloaded or reopened page. There, the same `joinOrCreate`, `findMatch` of the same
   * queue, or `join` of the room's id or code resumes the seat, and takes a new one only if that is gone, or if the call has
   * {@link JoinOptions.newSeat}.
   *
   * By default it is on in a page, and a seat goes only to the same user: one with the same token, or
   * with a JWT of the same subject. With `true`, this tab's seat goes to any token.
   */
  keepSeat?: boolean
  /**
   * Keeps a room's latest 1,000 messages whenever it has no handler of {@link Room.onMessage} or {@link Room.onBinary} at all,
   * as between two scenes. A handler of `$error` does not count, and gets its errors meanwhile. Default: `true`. With `false`, it
   * keeps them only until the first handler is added.
   */
  keepMessages?: boolean
}

export interface JoinOptions {
  /** Passed to the room if this join creates it. */
  options?: unknown
  /** The player's data in the room. */
  playerData?: unknown
  /** Matches only rooms with these attributes; a new room gets them. An `undefined` value is ignored, with a warning. */
  metadata?: Record<string, any>
  /** Creates an unlisted room. Others {@link Client.join} it by its id, which ends in a code of eight letters and digits. */
  private?: boolean
  /**
   * Leaves the kept seat that this call would resume (see {@link ClientOptions.keepSeat}), and takes a new one. Use it for a
   * button such as "New room", not for a call that runs when the page loads. A {@link Room} that this page is in keeps its
   * seat. Default: `false`.
   */
  newSeat?: boolean
  /**
   * For players without a login: names the player, in place of its `playerData`. A call with the same name resumes the seat
   * in any tab, and takes it from a tab that is still open. It needs
   * {@link ClientOptions.keepSeat}.
   */
  seatName?: string
  /** Cancels the join, and gives up a seat that is on its way. The call rejects as with {@link MatchOptions.signal}. */
  signal?: AbortSignal
}

export interface MatchOptions {
  /** The player's rating. The server may replace this, and the next three. Default: 0. */
  skill?: number
  /** Where the player wants to play, as in the servers' `--region`. */
  region?: string
  /** Measured round trips in milliseconds, by server id or address. */
  roundTrips?: Record<string, number>
  /** Only players with equal attributes meet; their room gets them as its metadata. */
  attributes?: Record<string, any>
  /** Players who pass the same secret `code` and `size` play in one team. They are matched once all of them wait. */
  party?: { code: string; size: number }
  /** The player's data in the room. */
  playerData?: unknown
  /** Leaves a kept match of this queue, and waits for another. See {@link JoinOptions.newSeat}. Default: `false`. */
  newSeat?: boolean
  /** See {@link JoinOptions.seatName}. */
  seatName?: string
  /** Called at once, then about every 3 s, and when the party changes. */
  onWait?: (status: QueueStatus) => void
  /** Leaves the queue; `findMatch` then rejects with the signal's reason, or an error named `AbortError` if it has none. */
  signal?: AbortSignal
}

export interface QueueStatus {
  /** How long this player has waited, in milliseconds. */
  waitedMs: number
  /** How long recently matched players have waited in all. Missing before the queue's first match. */
  expectedMs?: number
  /** How many players wait. Missing until the queue's server has answered. */
  players?: number
  /** How many members of the player's party wait. Missing without a party, and until the queue's server has answered. */
  party?: { waiting: number; size: number }
}

/** A seat in a room. It reconnects automatically when the connection is lost. */
export interface Room {
  /** The room's id, for others to {@link Client.join}. */
  readonly id: string
  /** The player's id, which stays the same across reconnects. */
  readonly playerId: string
  /** The session token for {@link Client.reconnect}. Keep it secret: it gives access to the seat. */
  readonly token: string
  readonly status: Status
  /** The URL of the current connection; empty while there is none. */
  readonly address: string
  /** The last completed round trip in milliseconds, measured at least every 5 s; `undefined` before the first. */
  readonly ping: number | undefined

  /**
   * Sends a message to the room, which handles it once and in order, also across reconnects, unless {@link onStatus} gives it
   * back. While `reconnecting`, up to 200 messages and 64 KiB are queued. To learn the outcome, use {@link request}.
   * @returns `false` if the player has left, the queue is full, or the message exceeds the server's size limit. An `$error`
   * message names the limit.
   * @throws TypeError for data without a JSON form, such as an `ArrayBuffer`. A `Map` arrives as an object, and a `Set` or a
   * typed array as an array. A number as the type arrives as a text.
   */
  send(type: string | number, data?: unknown): boolean

  /**
   * Makes a request, and resolves with the room's answer. {@link state} already shows what the request has changed.
   *
   * The room handles it once: the client repeats it until the timeout, also across reconnects, moves and failovers. At most
   * 100 may be unanswered. It rejects with a {@link RoomraftError}, whose code says what happened:
   * - `REFUSED`: the room refused it; the message is the room's text.
   * - `TIMEOUT`: the room may or may not have handled it.
   * - any other: the room has not handled it.
   */
  request<T = any>(type: string | number, data?: unknown, options?: RequestOptions): Promise<T>

  /**
   * Calls `handler` for every message, after the handlers of its type. That includes types that begin with `$`, but not
   * binary messages or the answers to requests.
   */
  onMessage<T = any>(type: "*", handler: (data: T, type: string, isLate?: true) => void): () => void
  /**
   * Calls `handler` for each message of this type. The latest 1,000 messages are kept while there is no handler.
   * See also {@link ClientOptions.keepMessages}.
   *
   * The type `$error`, with `{ message }`, reports a rejected message or an exceeded limit. Without a handler, it is logged
   * to the console.
   *
   * Each message arrives once and in order, also across reconnects, or else the type `$missed` comes first. `isLate` marks
   * one that the room has sent while the player was away, so that a game can skip such effects as shots.
   * @returns A function that removes the handler.
   */
  onMessage<T = any>(type: string | number, handler: (data: T, isLate?: true) => void): () => void

  /** Like {@link onMessage}, for binary messages. */
  onBinary(handler: (data: ArrayBuffer) => void): () => void

  /** The state that all players see; `undefined` if the room has none. Do not modify it: updates are applied to it. */
  readonly state: any
  /**
   * The state that only this player sees, such as a hand of cards. It changes together with the {@link state} of the same
   * moment. {@link onOwn} and `onMessage("$own", …)` receive each new value.
   */
  readonly own: any

  /**
   * The milliseconds until a timer of the room fires; `undefined` if it is not set, or not among the room's `SHOWN_TIMERS`.
   * It counts down without messages, so call it for each frame.
   */
  timeLeft(name: string): number | undefined

  /**
   * Calls `handler` asynchronously with the current {@link state}, then after each update. `changes` has the changed fields,
   * with `null` for removed ones. When the whole state is replaced, as after a reconnect, `changes === state`.
   */
  onState<T = any>(handler: (state: T, changes: any) => void): () => void

  /**
   * Calls `handler` asynchronously with the current {@link own}, if there is one, then after each update. It gets `undefined`
   * if that is gone after a reconnect.
   */
  onOwn<T = any>(handler: (own: T) => void): () => void

  /**
   * In a room with steps, calls `handler` when {@link state} and {@link own} are those of a tick, also if nothing has changed.
   * `roomraft/steps` is built on it. Once the player has sent a step, `applied` is the number of the last one that the state
   * includes, `waiting` counts those that the room has besides, and `heldMs` is how long it has had the applied one.
   */
  onTick(handler: (tick: number, rate: number, applied?: number, waiting?: number, heldMs?: number) => void): () => void

  /**
   * Calls `handler` when {@link status} changes. It is also called if the room's server fails while the connection stays
   * open: the status is then still `playing`, and `uncertain` lists the affected messages. A handler that is added
   * after the room was left is called once.
   */
  onStatus(handler: (status: Status, detail: StatusDetail) => void): () => void

  /**
   * Calls `handler` when the room has lost its server and continues from a copy or snapshot: what happened since then is
   * undone. {@link state} is still the newer one, and the next update replaces it. Discard predictions and buffered states
   * here. It is not called after a reconnect to the same room, nor after a room has moved or was stopped in order.
   */
  onRollback(handler: () => void): () => void

  /**
   * Leaves the room once each open {@link request} is answered or has timed out, and reconnects for them if necessary. New
   * requests reject with `UNAVAILABLE`. Never rejects: without a connection, the client goes on trying to tell the room
   * for a minute.
   */
  leave(): Promise<void>
}

/** The description of a room type, for {@link Client}. What it leaves out is not checked. */
export interface RoomTypes {
  /** What `view` returns. */
  state?: unknown
  /** What `view_for` returns. */
  own?: unknown
  /** The room's `Input`: the union that `ts-rs` makes of the enum, or the data of each type, as in `{ steer: Steer }`. */
  inputs?: unknown
  /** The data of each type of message that the room sends, in either form. */
  messages?: unknown
  /** The answer to each type of request. Its data is that of the input of the same name. */
  requests?: unknown
  /** The input of a step. */
  step?: unknown
}

/** The room of a type: a {@link TypedRoom}, or a plain {@link Room} if there is no description. */
export type RoomOf<Rooms, Type extends keyof Rooms> = unknown extends Rooms
  ? Room
  : Type extends unknown
    ? TypedRoom<Rooms[Type]>
    : never

/** A {@link Room} whose names and data are checked against a {@link RoomTypes}. */
export interface TypedRoom<Types> extends Omit<Room, "state" | "own" | "send" | "request" | "onMessage" | "onState" | "onOwn"> {
  /** Only for the type checker: it has no value. */
  readonly types?: Types
  readonly state: Part<Types, "state">
  readonly own: Part<Types, "own"> | undefined
  // No call matches the next four. They make it assignable to a Room.
  send<Name extends Names<Part<Types, "inputs">>>(type: never, data?: unknown): boolean
  request<Name extends Names<Part<Types, "requests">>>(type: never, data?: unknown, options?: RequestOptions): Promise<any>
  onState(handler: never): () => void
  onOwn(handler: never): () => void
  send<Name extends Names<Part<Types, "inputs">>>(type: Name, ...data: DataArgument<Types, Name>): boolean
  request<Name extends Names<Part<Types, "requests">>>(
    type: Name,
    ...rest: [...DataArgument<Types, Name>, RequestOptions?]
  ): Promise<Data<Part<Types, "requests">, Name>>
  onMessage(type: "*", handler: (data: unknown, type: string) => void): () => void
  onMessage(type: "$error", handler: (data: { message: string }) => void): () => void
  onMessage(type: "$missed", handler: (data: Record<string, never>) => void): () => void
  onMessage<Name extends Names<Part<Types, "messages">>>(
    type: Name,
    handler: (data: Data<Part<Types, "messages">, Name>) => void,
  ): () => void
  onState(handler: (state: Part<Types, "state">, changes: any) => void): () => void
  onOwn(handler: (own: Part<Types, "own"> | undefined) => void): () => void
}

/** The data of each type of message that a room sends. */
export type MessagesOf<R> = "types" extends keyof R
  ? MessagesIn<Part<NonNullable<R["types"]>, "messages">>
  : Record<string, any>

type MessagesIn<Union> = { [Name in Names<Union>]: Data<Union, Name> } & { $error: { message: string } }
// An array is not mapped, or a recursive type such as JSON would be expanded for ever.
type DeepReadonly<T> = unknown extends T
  ? T
  : T extends string | number
    ? T
    : T extends readonly (infer Item)[]
      ? Item[] extends T ? readonly DeepReadonly<Item>[] : ReadonlyFields<T>
      : ReadonlyFields<T>
type ReadonlyFields<T> = { readonly [Key in keyof T]: DeepReadonly<T[Key]> }
type WithReadonlyStates<Types> = { [Key in keyof Types]: Key extends "state" | "own" ? DeepReadonly<Types[Key]> : Types[Key] }
type Part<Types, Key> = Key extends keyof Types ? Types[Key] : any
/** A variant of a Rust enum is also known by its name with a small first letter. */
type Spellings<Name> = Name extends string ? Name | Uncapitalize<Name> : Name extends number ? Name | `${Name}` : never
type Names<Union> = unknown extends Union ? string : Union extends string ? Spellings<Union> : Spellings<keyof Union>
type Data<Union, Name> = unknown extends Union
  ? any
  : Union extends string
    ? Name extends Spellings<Union> ? undefined : never
    : { [Key in keyof Union]: Name extends Spellings<Key> ? Union[Key] : never }[keyof Union]
type DataArgument<Types, Name, Given = Data<Part<Types, "inputs">, Name>> = undefined extends Given
  ? [(Given | DeepReadonly<Given>)?]
  : [Given | DeepReadonly<Given>]

export interface RequestOptions {
  /** How long the request is repeated, in milliseconds. Default: {@link ClientOptions.timeoutMs}. */
  timeoutMs?: number
}

/**
 * - `playing`: the player has its seat and a connection.
 * - `reconnecting`: the connection was lost, or the room has moved. The client tries all addresses for a minute, and for up
 *   to three more while the page is hidden. A page in the browser's back/forward cache has this status until it is shown again.
 * - `left`: the player left, was removed, or could not reconnect. This is final.
 */
export type Status = "playing" | "reconnecting" | "left"

export interface StatusDetail {
  /** The cause; `undefined` after a successful reconnect or {@link Room.leave}. */
  error: RoomraftError | undefined
  /**
   * Messages that the room may or may not have handled: its server has crashed, more than 600 were unacknowledged when the
   * connection was lost, or the seat has ended. The client does not send them again.
   */
  uncertain: Message[]
  /** Queued messages that were never sent. */
  unsent: Message[]
}

export interface Message {
  type: string
  data?: any
}

export interface RoomQuery {
  roomType?: string
  /** The same as `roomType`. */
  type?: string
  /** `true`: rooms with a free seat; `false`: full ones. */
  hasSpace?: boolean
  /** `true`: unlocked rooms; `false`: locked ones. */
  notLocked?: boolean
  /** Matches only rooms with all these attributes. An `undefined` value is ignored, with a warning. */
  metadata?: Record<string, any>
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
  /** Only from {@link Client.info}. May be missing for a room on another server. */
  players?: { id: string }[]
}

/** Why a request failed, or a connection or seat was lost. Show a player its `message`, and log its `detail`. */
export class RoomraftError extends Error {
  constructor(code: string, message: string, reason?: string)
  /**
   * - `NOT_FOUND`: there is no such room type, room or session, or the room is full or locked.
   * - `INVALID_REQUEST`: the request is invalid or too large, the room refused the player, or the browser blocks the address.
   * - `UNAUTHORIZED`: the login is missing or invalid.
   * - `REFUSED`: the room refused a {@link Room.request}; the message gives the reason.
   * - `REMOVED`: the room closed or removed the player; the message gives the reason.
   * - `UNAVAILABLE`, `RATE_LIMITED`, `TIMEOUT`, `CONNECTION_CLOSED`: a temporary failure; try again later.
   * - `INTERNAL_ERROR`: a bug in the server or the room.
   */
  readonly code: string
  /**
   * Why a join was refused with `NOT_FOUND`: `full`, `locked` or `unknown`. For
   * {@link Client.findMatch}: `full`, `unknown`, `replaced`, `party` or `room`. With `REMOVED`: `unfilled` if the
   * queue has ended a match whose players did not come; the next `findMatch` then keeps the waiting time. Or `replaced`
   * if another connection has taken the seat.
   */
  readonly reason: string | undefined
  /** The cause for a developer. Unlike `message`, it names the address, the call or the limit of a temporary failure. */
  readonly detail: string
  /** The WebSocket's close code, if the server or the network has closed the connection. */
  readonly closeCode: number | undefined
}

// Without this, the helper types above would be exported too.
export {}
