// The options of the calls that take a seat. Outside TypeScript, a misspelled `private` would give a public room.

export const WATCH_OPTIONS = ["playerData"]
export const JOIN_OPTIONS = WATCH_OPTIONS.concat("signal", "newSeat", "seatName")
export const CREATE_OPTIONS = JOIN_OPTIONS.concat("options", "metadata", "private", "preferredServerId", "place", "roundTrips")
export const MATCH_OPTIONS = JOIN_OPTIONS.concat("skill", "region", "roundTrips", "attributes", "party", "onWait")

/** @param {object} options @param {string[]} known */
export function checkOptions(options, known) {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue
    throw new TypeError(`there is no option "${name}", only ${known.join(", ")}: put your own fields into playerData`)
  }
}
