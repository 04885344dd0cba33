/** The functions of mod.rs. */
interface Natives {
  /** Stops a hook that has exceeded a limit. The engine counts a call of the others as one step, however long it takes. */
  checkLimits(): void
  randomBytes(count: number): ArrayBuffer
  encode(text: string, bytesMax: number | undefined): [bytes: ArrayBuffer, read: number | undefined]
  decode(base64: string, isFatal: boolean, isStream: boolean): [text: string, waiting: number]
}
