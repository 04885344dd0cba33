// Turns the addresses that pages and servers give into WebSocket URLs.
import { formatUrl, joinUrl, parseUrl } from "./url.js"

const HAS_SCHEME = /^[a-z][a-z\d+.-]*:\/\//i
const IS_RELATIVE = /^(\/(?!\/)|\.\.?(\/|$)|\?)/

/**
 * Resolves a URL, a `host:port`, or a path relative to the page.
 * @param {string} address
 */
export function resolveAddress(address) {
  // A worker made from a blob has its page's origin after `blob:`. An inline frame has only its base URI.
  const candidates = [globalThis.location?.href?.replace(/^blob:/, ""), globalThis.document?.baseURI]
  const [page, base] = candidates.filter((url) => /^https?:/.test(url))
  const text = address.trim()
  try {
    const absolute = IS_RELATIVE.test(text) ? joinUrl(text, base ?? page) : text
    return formatUrl(socketUrl(absolute, page?.startsWith("https:") ? "wss" : "ws"))
  } catch {
    throw new TypeError(`invalid address "${withoutQuery(text)}": use a URL, host:port, or a path on an http(s) page`)
  }
}

/**
 * Resolves the target of a redirect. It inherits the scheme, and the query, which may hold the login.
 * Returns nothing if it is invalid, or would take tokens from an encrypted connection to a plain one.
 * @param {string} address
 * @param {string} from The URL of the server that redirects.
 */
export function resolveRedirect(address, from) {
  const { scheme, query } = parseUrl(from)
  try {
    const url = socketUrl(address.trim(), scheme)
    return scheme === "wss" && url.scheme !== "wss" ? undefined : formatUrl({ ...url, query: url.query || query })
  } catch {
    return undefined
  }
}

/**
 * For error messages, which must not show a login.
 * @param {string} url
 */
export function withoutQuery(url) {
  return url.split("?")[0]
}

/** @param {string[]} urls */
export function shuffled(urls) {
  return urls
    .map((url) => ({ url, rank: Math.random() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ url }) => url)
}

/** @param {string} address @param {string} defaultScheme */
function socketUrl(address, defaultScheme) {
  return parseUrl(HAS_SCHEME.test(address) ? address.replace(/^http/i, "ws") : `${defaultScheme}://${address.replace(/^\/+/, "")}`)
}
