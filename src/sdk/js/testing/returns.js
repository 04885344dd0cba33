/** @typedef {{ takeSeatAgain(): Promise<void> }} Player */

/** Reconnects the players whom the node has sent away, as their clients would. */
export class Returns {
  /** @type {Map<Player, boolean>} Whether each is due. After a failure, all wait for the next restart or restore. */
  #away = new Map()
  #isPaused = false

  /** @param {Player} player */
  add(player) {
    this.#away.set(player, true)
  }

  /** @param {Player} player */
  delete(player) {
    this.#away.delete(player)
  }

  /**
   * Makes a call of the test, and then reconnects, even if the call has failed. It rejects with the first error.
   * @template T @param {() => Promise<T>} call
   */
  async after(call) {
    const result = call()
    /** @type {unknown[]} */
    const errors = []
    await result.catch((error) => errors.push(error))
    for (const [player, isDue] of this.#away) {
      if (!isDue || this.#isPaused) continue
      this.#away.set(player, false)
      try {
        await player.takeSeatAgain()
      } catch (error) {
        errors.push(error)
        // Each would wait a minute of the game's time for a room that cannot run.
        if (this.#away.get(player) === false) this.#setAllDue(false)
      }
    }
    if (errors.length > 0) throw errors[0]
    return result
  }

  /**
   * Like `after`, for a call that replaces the node or a room. No other call reconnects meanwhile.
   * @template T @param {() => Promise<T>} call
   */
  afterReplacing(call) {
    this.#setAllDue(true)
    this.#isPaused = true
    return this.after(async () => {
      try {
        return await call()
      } catch (error) {
        // Waiting for a room that may not run would use up the game's time before the test can roll back.
        this.#setAllDue(false)
        throw error
      } finally {
        this.#isPaused = false
      }
    })
  }

  /** @param {boolean} isDue */
  #setAllDue(isDue) {
    for (const player of this.#away.keys()) this.#away.set(player, isDue)
  }
}
