// Formatting of JSON. The text is split into tokens and never parsed into values, so large numbers keep all digits and truncated
// JSON can be shown.

import { h } from './dom.js'

const tokens = /"(?:[^"\\]+|\\[^])*"?|[{}[\],:]|[^\s{}[\],:"]+/g
const tokensMost = 20_000 // with colours; more elements would make the page slow

// indent returns JSON as [kind, text] pairs, with line breaks and indentation. The kinds are name, text, word (numbers, true, null)
// and '' for the rest.
export function indent(json) {
  const out = []
  let depth = 0, names = []
  const all = json.match(tokens) ?? []
  const line = () => out.push(['', '\n' + '  '.repeat(depth)])
  all.forEach((token, i) => {
    const empty = all[i + 1] === '}' || all[i + 1] === ']'
    switch (token) {
      case '{': case '[':
        depth++
        names.push(token === '{')
        out.push(['', token])
        if (!empty) line()
        break
      case '}': case ']':
        depth = Math.max(0, depth - 1)
        names.pop()
        if (all[i - 1] !== '{' && all[i - 1] !== '[') line()
        out.push(['', token])
        break
      case ',':
        out.push(['', ','])
        line()
        break
      case ':':
        out.push(['', ': '])
        break
      default:
        out.push([!token.startsWith('"') ? 'word' : names.at(-1) && all[i + 1] === ':' ? 'name' : 'text', token])
    }
  })
  return out
}

// pretty returns indented JSON.
export const pretty = json => indent(json).map(([, text]) => text).join('')

// colored draws indented JSON with colours, and with the marks of marked.
export function colored(json, marks = []) {
  const parts = indent(json)
  if (parts.length > tokensMost) return parts.map(([, text]) => text).join('')
  let end = 0
  return parts.map(([kind, text]) => {
    if (!kind) return text
    const start = json.indexOf(text, end)
    end = start + text.length
    return h('span', { class: `json-${kind}` }, marked(text, marks, start))
  })
}

// marked draws a text that begins at an offset of a longer one. marks are places in that one, as [start, end, class] in their order.
export function marked(text, marks, offset = 0, write = part => part) {
  const out = []
  let at = 0
  for (const [first, last, kind] of marks) {
    const start = Math.max(at, first - offset), end = Math.min(text.length, last - offset)
    if (start >= end) continue
    out.push(write(text.slice(at, start)), h('mark', { class: kind }, write(text.slice(start, end))))
    at = end
  }
  return out.length === 0 ? write(text) : [...out, write(text.slice(at))]
}

// members returns the JSON of each field of an object by its path, such as address.city. It goes into objects, and not into arrays.
// It leaves out a field that the end of the text cuts off.
export function members(json) {
  const found = new Map(), names = []
  let start, previous, arrays = 0
  for (const { 0: token, index } of json.matchAll(tokens)) {
    if (token === '[' || token === ']') arrays += token === '[' ? 1 : -1
    if (arrays > 0) continue
    if (start !== undefined && (token === ',' || token === '}') && names.length <= 8) found.set(names.join('.'), json.slice(start, index).trim())
    if (token === ',' || token === '{' || token === '}') start = undefined
    if (token === '{') names.push('')
    if (token === '}') names.pop()
    if (token === ':') {
      names[names.length - 1] = /^"[^."\\]+"$/.test(previous) ? previous.slice(1, -1) : previous
      start = index + 1
    }
    previous = token
  }
  return found
}
