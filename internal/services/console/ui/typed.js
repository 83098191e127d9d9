// What people type for durations, sizes, times and searches. The parsers return null for a text that is none.

import { zone } from './format.js'

const second = 1000, minute = 60 * second, hour = 60 * minute, day = 24 * hour
const spans = [[/^(ms|milliseconds?)$/, 1], [/^(s|secs?|seconds?)$/, second], [/^(m|mins?|minutes?)$/, minute], [/^(h|hours?)$/, hour], [/^(d|days?)$/, day],
  [/^(w|weeks?)$/, 7 * day], [/^(y|years?)$/, 365 * day]]
const sizes = [[/^(b|bytes?)$/, 1], ...[...'kmgt'].flatMap((letter, i) => [[new RegExp(`^${letter}b$`), 1000 ** (i + 1)], [new RegExp(`^${letter}(ib?)?$`), 1024 ** (i + 1)]])]

function amount(text, units) {
  const [, number, unit] = /^(\d+(?:\.\d+)?) *([a-z]+)$/.exec(text.trim().toLowerCase()) ?? []
  const size = units.find(([names]) => names.test(unit))?.[1]
  const whole = Math.round(number * size)
  return Number.isSafeInteger(whole) ? whole : null
}

// readSpan returns the milliseconds of "2 days" or "90m".
export const readSpan = text => amount(text, spans)

// readSize returns the bytes of "1 GiB" or "500 MB".
export const readSize = text => amount(text, sizes)

// readTime returns the milliseconds since 1970 of "2026-02-03 14:05", "14:05", "-1h" or "2 hours ago". A time without a zone is in that of
// the pages, and one without a date is the last such time.
export function readTime(text, now = Date.now()) {
  text = text.trim()
  const [, before, after] = /^-(.+)$|^(.+) ago$/.exec(text) ?? []
  if (before ?? after) return readSpan(before ?? after) === null ? null : now - readSpan(before ?? after)
  if (/^\d{12,}$/.test(text)) return Number(text)
  const [, hours, minutes, seconds = 0] = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/.exec(text) ?? []
  if (hours) {
    const at = new Date(now)
    if (zone === 'UTC') return at.setUTCHours(hours, minutes, seconds, 0) > now ? at.getTime() - day : at.getTime()
    if (at.setHours(hours, minutes, seconds, 0) > now) at.setDate(at.getDate() - 1)
    return at.getTime()
  }
  const [, date, clock = '00:00', offset = zone === 'UTC' ? 'Z' : ''] =
    /^(\d{4}-\d\d-\d\d)(?:[ T](\d?\d:\d\d[\d:.]*) ?(Z|UTC|[+-]\d\d:?\d\d)?)?$/.exec(text) ?? []
  const ms = Date.parse(`${date}T${clock.replace(/^\d:/, '0$&')}${offset.replace('UTC', 'Z')}`)
  return date && !Number.isNaN(ms) && new Date(date).toISOString().startsWith(date) ? ms : null // Date takes February 30 for March 2
}

// A condition begins with a field and compares it with a literal. So level=error and "this is wrong" are texts.
const condition = /^(not\s+|\()*[\p{L}_"][\p{L}\d_."[\]()-]*(\s*(=|<>|!=|[<>]=?)\s*(-?\d|'|(true|false|now|timestamp)\b)|\s+(not\s+)?(i?like\s+'|in\s*\(|between\s+[-\d'])|\s+is\s+(not\s+)?null\b)|^(value|headers)\.\S+\s*[=<>!]/iu

// isCondition reports whether a search is meant as a condition in SQL, such as orderId = 4711.
export const isCondition = text => condition.test(text.trim())

// conditionOf returns the condition that status = paid, status:paid or "status": "paid" stands for.
export function conditionOf(text) {
  const [, name, path, value] = /^(?:"([^"]+)"|([\p{L}_][\p{L}\d_.]*))\s*(?:==?|:)\s*("[^"]*"|[^\s"',]+),?$/u.exec(text.trim()) ?? []
  if (!value) return null
  const field = path ?? (/^[a-z_]\w*$/i.test(name) ? `value.${name}` : `value."${name}"`)
  if (value === 'null') return `${field} is null`
  return `${field} = ${/^(-?\d+(\.\d+)?|true|false)$/.test(value) ? value : `'${value.replaceAll('"', '').replaceAll("'", "''")}'`}`
}
