// Columns for chosen fields in the list of records. The address has their paths, one per line.

import { dialog, tick } from './dialog.js'
import { h } from './dom.js'
import { cut, visible } from './format.js'
import { members } from './json.js'
import { button } from './parts.js'
import { structured } from './record.js'

const offeredMost = 300
const parsed = new WeakMap()

// fieldsOf returns the JSON of each field of a value, by its path.
function fieldsOf(value) {
  if (!structured.has(value?.format)) return new Map()
  if (!parsed.has(value)) parsed.set(value, members(value.text))
  return parsed.get(value)
}

// columnsOf returns the paths of the chosen fields.
export const columnsOf = page => page.query.get('columns')?.split('\n') ?? []

// textOf returns the text of a JSON string, which may be cut off.
function textOf(json) {
  try {
    return JSON.parse(json)
  } catch {
    return json.slice(1)
  }
}

// cell shows a field of a value.
export function cell(value, column) {
  const json = fieldsOf(value).get(column)
  if (json === undefined) return h('span', { class: 'muted' }, value?.truncated ? 'truncated' : '–')
  return h('bdi', visible(cut(json.startsWith('"') ? textOf(json) : json, 200)))
}

// chooser is the button that offers the fields of some records.
export const chooser = (page, records) => button('Columns', () => {
  const chosen = columnsOf(page)
  const offered = [...new Set([...chosen, ...records.flatMap(r => [...fieldsOf(r.value).keys()])])].slice(0, offeredMost)
  dialog({
    title: 'Columns', button: offered.length > 0 && 'Show',
    fields: () => offered.length === 0 ? h('p', 'These values are not JSON objects, so they have no fields.')
      : offered.map((column, i) => tick(`column${i}`, visible(column), chosen.includes(column))),
    act: given => page.ask({ columns: offered.filter((_, i) => given[`column${i}`]).join('\n') }),
  })
}, { class: 'quiet' })
