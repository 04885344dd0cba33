// Reads URLs without the class `URL`, which React Native has only in part, and Cocos and WeChat not at all.
// Host names are not converted to ASCII, nor IP addresses to their shortest form: the WebSocket class does that.

/**
 * @typedef {object} Url
 * @property {string} scheme Without the colon.
 * @property {string} user With its `@`, or empty.
 * @property {string} hostname
 * @property {string} host With the port, unless that is the default.
 * @property {string} path
 * @property {string} query With its `?`, or empty.
 */

const URL_PARTS = /^([^:]+):\/\/([^/?#]*@)?(\[[\da-f:.]+\]|[^\s/?#:@[\]<>^|\\]*)(?::(\d*))?(\/[^?#]*)?(\?[^#]*)?(?:#|$)/i
/** @type {Record<string, number | undefined>} */
const DEFAULT_PORTS = { ws: 80, wss: 443, http: 80, https: 443 }
const PORT_MAX = 65_535

/**
 * Drops the fragment, which WebSocket constructors reject.
 * @param {string} text
 * @returns {Url}
 */
export function parseUrl(text) {
  const parts = URL_PARTS.exec(text.replace(/[\t\n\r]/g, "")) ?? []
  const [, anyCase = "", user = "", name = "", digits, path = "/", query = ""] = parts
  const scheme = anyCase.toLowerCase()
  const hostname = name.toLowerCase()
  const port = digits ? Number(digits) : DEFAULT_PORTS[scheme]
  // Other schemes, such as `ws+unix` of the package `ws`, need no host.
  if (!scheme || (!hostname && DEFAULT_PORTS[scheme]) || Number(port) > PORT_MAX) throw new TypeError("invalid URL")
  const host = port === DEFAULT_PORTS[scheme] ? hostname : `${hostname}:${port}`
  return { scheme, user, hostname, host, path: withoutDots(path), query }
}

/** @param {Url} url */
export function formatUrl({ scheme, user, host, path, query }) {
  return `${scheme}://${user}${host}${(path + query).replace(/[^!-~]+/g, encodeURI)}`
}

/**
 * @param {string} relative A path, with or without a query, or a query alone.
 * @param {string} base
 */
export function joinUrl(relative, base) {
  const url = parseUrl(base)
  const start = relative.startsWith("/") ? "" : relative.startsWith("?") ? url.path : url.path.replace(/[^/]*$/, "")
  return formatUrl({ ...url, path: start, query: "" }) + relative
}

/** @param {string} path */
function withoutDots(path) {
  const kept = []
  for (const segment of path.replace(/\/\.\.?$/, "$&/").split("/").slice(1)) {
    if (segment === "..") kept.pop()
    else if (segment !== ".") kept.push(segment)
  }
  return `/${kept.join("/")}`
}
