// Replaces the built-ins whose results would depend on the node that runs the room, or would ignore their arguments.

const LOCAL_PARTS = ["FullYear", "Month", "Date", "Hours", "Minutes", "Seconds", "Milliseconds"]
const ISO_DATE = /^[+-]?\d{4,6}(-\d\d){0,2}(T|$)/
const ISO_TIME_WITHOUT_ZONE = /T[\d:.,]+$/
/** Outside the ISO form, the engine takes the minus of an offset for a separator. */
const TIME_WITH_OFFSET = /(\d:\d\d(?:[.,]\d+)?(?:\s*[ap]m)?)\s*([+-]\d\d?):?(\d\d)?(?!\d)/i
/** Only these languages have rules of their own for upper and lower case. */
const SPECIAL_CASING = /^(az|lt|tr|el|hy)\b/i

/** @param {() => number} now @param {number} timeOrigin */
export function installClock(now, timeOrigin) {
  Object.assign(globalThis, { performance: { now, timeOrigin } })
}

/** @param {string} _ @param {string} time @param {string} hours With their sign. */
function withZone(_, time, hours, minutes = "00") {
  return `${time} GMT${hours[0]}${hours.slice(1).padStart(2, "0")}${minutes}`
}

/** Makes UTC the local time. The engine would ask the system for its zone. */
export function installUtc() {
  const EngineDate = Date
  /** @type {Record<string, any>} */
  const prototype = EngineDate.prototype
  const { parse: parseLocal, now, UTC } = EngineDate
  const parse = (/** @type {unknown} */ value) => {
    const text = String(value)
    // A zone in the text replaces the one before it.
    return parseLocal(ISO_DATE.test(text) ? text.replace(ISO_TIME_WITHOUT_ZONE, "$&Z") : `UTC ${text.replace(TIME_WITH_OFFSET, withZone)}`)
  }
  /** @param {any[]} values @returns {unknown} */
  function UtcDate(...values) {
    if (!new.target) return String(new globalThis.Date())
    if (values.length > 1) values = [Reflect.apply(UTC, undefined, values)]
    else if (typeof values[0] === "string") values = [parse(values[0])]
    return Reflect.construct(EngineDate, values, new.target)
  }
  Object.defineProperty(UtcDate, "name", { value: "Date" })
  Object.assign(globalThis, { Date: Object.assign(UtcDate, { prototype, parse, now, UTC }) })

  for (const part of LOCAL_PARTS) {
    for (const verb of ["get", "set"]) prototype[verb + part] = prototype[`${verb}UTC${part}`]
  }
  Object.assign(prototype, {
    constructor: UtcDate,
    getDay: prototype.getUTCDay,
    /** @this {Date} */
    getTimezoneOffset() { return Number.isNaN(this.getTime()) ? NaN : 0 },
    /** @this {Date} */
    getYear() { return this.getUTCFullYear() - 1900 },
    /** @this {Date} @param {number} year */
    setYear(year) { return this.setUTCFullYear(new EngineDate(UTC(year, 0)).getUTCFullYear()) },
    ...textMethods(prototype.toUTCString),
  })
}

/**
 * They write what the engine's own would write in UTC.
 * @param {(this: Date) => string} toUTCString
 */
function textMethods(toUTCString) {
  /** @param {(parts: string[], date: Date) => string} write */
  const asText = (write) => /** @this {Date} */ function () {
    const text = toUTCString.call(this)
    return Number.isNaN(this.getTime()) ? text : write(text.split(/,? /), this)
  }
  const twoDigits = (/** @type {number} */ number) => String(number).padStart(2, "0")
  const toDateString = asText(([weekday, day, month, year]) => `${weekday} ${month} ${day} ${year}`)
  const toTimeString = asText((parts) => `${parts[4]} GMT+0000`)
  const toLocaleDateString = asText(([, day, , year], date) => `${twoDigits(date.getUTCMonth() + 1)}/${day}/${year}`)
  const toLocaleTimeString = asText((parts, date) => {
    const hours = date.getUTCHours()
    return `${twoDigits(hours % 12 || 12)}${parts[4].slice(2)} ${hours < 12 ? "AM" : "PM"}`
  })
  return {
    toDateString, toTimeString, toLocaleDateString, toLocaleTimeString,
    toString: asText((_, date) => `${toDateString.call(date)} ${toTimeString.call(date)}`),
    toLocaleString: asText((_, date) => `${toLocaleDateString.call(date)}, ${toLocaleTimeString.call(date)}`),
  }
}

/** Makes each locale method throw for a locale or options that it would ignore. */
export function refuseLocales() {
  const lists = [Array.prototype, Object.getPrototypeOf(Uint8Array.prototype)]
  for (const owner of [Number.prototype, BigInt.prototype, Date.prototype, ...lists]) refuse(owner, "toLocaleString", 0)
  for (const name of ["toLocaleDateString", "toLocaleTimeString"]) refuse(Date.prototype, name, 0)
  refuse(String.prototype, "localeCompare", 1)
  const hasUsualCasing = (/** @type {unknown} */ locales) => !SPECIAL_CASING.test(String(locales))
  for (const name of ["toLocaleLowerCase", "toLocaleUpperCase"]) refuse(String.prototype, name, 0, hasUsualCasing)
}

/**
 * @param {Record<string, any>} owner @param {string} name @param {number} index That of the argument `locales`.
 * @param {(locales: unknown) => boolean} [isHonoured]
 */
function refuse(owner, name, index, isHonoured) {
  const original = owner[name]
  owner[name] = function (/** @type {unknown[]} */ ...values) {
    const [locales, options] = values.slice(index)
    if (options !== undefined || (locales !== undefined && !isHonoured?.(locales))) {
      throw new RangeError(`${name} takes no locale or options, since scripts have no Intl: leave them out, or format in the page`)
    }
    return original.apply(this, values)
  }
}
