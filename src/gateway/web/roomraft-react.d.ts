/** Hooks for React 18 or later. Import them from `roomraft/react`. All but `useRoom` also accept a room that is not there yet. */
import type { MessagesOf, Room, RoomraftError, Status } from "./roomraft.js"

/**
 * Joins a room, and leaves it when the component unmounts or `deps` change. StrictMode and Fast Refresh keep the seat.
 *
 * @param join Any call that joins, such as `(signal) => client.findMatch("duel", { signal })`; or `null` to join nothing.
 * @param deps The values that decide which room is joined. After an error, change one to try again.
 * @returns The `room`; or the `error` with which the join has failed or the seat was lost; or neither, while it joins.
 */
export function useRoom<R extends Room>(
  join: ((signal: AbortSignal) => Promise<R>) | null | undefined | false,
  deps?: readonly unknown[],
): { readonly room: R | undefined; readonly error: RoomraftError | undefined }

/** {@link Room.state}. The component renders again after each update. */
export function useRoomState<R extends MaybeRoom>(room: R): Field<R, "state">

/** {@link Room.own}. The component renders again after each update. */
export function useOwn<R extends MaybeRoom>(room: R): Field<R, "own">

/** {@link Room.status}. */
export function useStatus<R extends MaybeRoom>(room: R): R extends Room ? Status : undefined

/** Calls the `handler` of the latest render for each message of this type, as {@link Room.onMessage} does. */
export function useMessage<R extends Room, Type extends keyof MessagesOf<R> & string>(
  room: R | null | undefined,
  type: Type,
  handler: (data: MessagesOf<R>[Type]) => void,
): void
/** Calls the `handler` of the latest render when the player has missed messages. */
export function useMessage(room: MaybeRoom, type: "$missed", handler: (data: Record<string, never>) => void): void
/** Calls the `handler` of the latest render for every message. */
export function useMessage(room: MaybeRoom, type: "*", handler: (data: any, type: string) => void): void

/** {@link Room.timeLeft}. The component renders again whenever that passes a multiple of `everyMs`; default: 1,000. */
export function useTimeLeft(room: MaybeRoom, name: string, everyMs?: number): number | undefined

type MaybeRoom = Room | null | undefined
type Field<R, Key extends keyof Room> = R extends Room ? R[Key] : undefined

// Without this, the helper types above would be exported too.
export {}
