// Numbers, times and names as text. null, which means unknown, is a dash.

const unknown = '–'
const whole = new Intl.NumberFormat('en')

// count writes a number with commas between its thousands.
export const count = n => n === null || n === undefined ? unknown : whole.format(n)

// plural is a count with its noun: 1 partition, 3 partitions.
export const plural = (n, noun, nouns = noun + 's') => `${count(n)} ${n === 1 ? noun : nouns}`

const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })

// short writes a number in few characters: 950, 12.3K, 4M.
export const short = n => compact.format(n < 10 ? n : Math.round(n))

// rate writes a number of things a second: 0, 0.4, 1,200.
export const rate = n => n === null || n === undefined ? unknown : n >= 10 ? count(Math.round(n)) : n > 0 && n < 0.05 ? '<0.1' : String(Number(n.toFixed(1)))

// bytes writes a size as the commands do: 12 B, 3.4 MiB.
export function bytes(n) {
  if (n === null || n === undefined) return unknown
  if (n < 1024) return `${n} B`
  let unit = 0
  for (; n >= 1024 && unit < 5; unit++) n /= 1024
  return `${n.toFixed(1)} ${' KMGTP'[unit]}iB`
}

const pad = (n, width = 2) => String(n).padStart(width, '0')

// zone is the time zone in which the pages show and read times: local, which is the browser's, or UTC.
export let zone = 'local'

export const setZone = name => { zone = name }

// reading returns what a clock in the zone shows, as 2026-02-03 14:05:06.789, and the name of the offset. It returns nothing for no time.
function reading(ms) {
  const east = zone === 'UTC' ? 0 : -new Date(ms).getTimezoneOffset(), t = new Date(ms + east * 60_000)
  if (ms === null || ms === undefined || ms < 0 || Number.isNaN(t.getTime())) return []
  const offset = east === 0 ? 'UTC' : `${east < 0 ? '-' : '+'}${pad(Math.floor(Math.abs(east) / 60))}:${pad(Math.abs(east) % 60)}`
  return [t.toISOString().slice(0, -1).replace('T', ' '), offset]
}

// omitted is how many characters each precision leaves out at the end of a reading.
const omitted = { ms: 0, second: '.789'.length, minute: ':06.789'.length }

// time writes a timestamp with its zone: 2026-02-03 14:05:06.789 +01:00. A condition and the commands accept this form.
export function time(ms, precision = 'ms') {
  const [text, offset] = reading(ms)
  return text ? `${text.slice(0, text.length - omitted[precision])} ${offset}` : unknown
}

// localTimes rewrites the instants in a sentence of a server for the chosen zone.
export const localTimes = text => text.replace(/(?<![`\w"'])\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ(?![`"'])/g, at => time(Date.parse(at), 'second'))

// clock writes the time of day with its zone: 14:05 UTC, or 14:05:06 +01:00.
export const clock = (ms, seconds) => time(ms, seconds ? 'second' : 'minute').replace(/^\S+ /, '')

// lasted writes a measured duration in one unit: 45 s, 12 min, 3 h, 9 days.
export function lasted(ms) {
  const s = Math.max(0, ms) / 1000
  return s < 120 ? `${Math.round(s)} s` : s < 7200 ? `${Math.round(s / 60)} min` : s < 172_800 ? `${Math.round(s / 3600)} h` : plural(Math.round(s / 86_400), 'day')
}

// span writes a duration in the largest unit that needs no fraction: 7 days, 90 minutes, 1,500 ms.
export function span(ms) {
  if (ms === null || ms === undefined) return unknown
  for (const [unit, size] of [['day', 86_400_000], ['hour', 3_600_000], ['minute', 60_000], ['second', 1000]]) {
    if (ms >= size && ms % size === 0) return plural(ms / size, unit)
  }
  return `${count(ms)} ms`
}

// percent writes part/all as a percentage.
export const percent = (part, all) => all > 0 ? `${Math.round(100 * part / all)}%` : unknown

// ranges writes sorted numbers as ranges: 0–3, 7.
export function ranges(numbers) {
  const out = []
  for (let i = 0; i < numbers.length; i++) {
    const first = numbers[i]
    while (numbers[i + 1] === numbers[i] + 1) i++
    out.push(numbers[i] === first ? first : `${first}${numbers[i] === first + 1 ? ', ' : '–'}${numbers[i]}`)
  }
  return out.join(', ')
}

// Invisible characters, and those that change the text direction, can make one name look like another.
const invisible = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g

// visible replaces these characters by escapes.
export const visible = name => String(name).replace(invisible, c => `\\u${pad(c.charCodeAt(0).toString(16), 4)}`)

// shortened leaves out the middle of a long error, because an error ends with its cause.
export const shortened = (text, length) => text.length > length ? `${text.slice(0, length / 3)} … ${text.slice(-2 * length / 3)}` : text

// cut shortens a text to a number of characters.
export const cut = (text, length) => text.length > length ? `${text.slice(0, length)}…` : text
