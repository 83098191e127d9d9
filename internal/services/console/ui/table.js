// Tables with sorting, search and pagination. Their state is in the address of the page.

import { h } from './dom.js'
import { count, plural } from './format.js'
import { nothing } from './parts.js'

const rowsAtOnce = 50
const order = new Intl.Collator('en', { numeric: true })

// table draws a table.
//
//	name     the label for screen readers
//	id       the prefix of its parameters in the address, if the page has several tables
//	columns  {title, cell: row => content, by: row => sort value, number: align right, minor: hide in a narrow window, whole: never break,
//	         fill: one line in the room that the others leave}
//	rows     in their default order
//	key      row => a unique key; a search puts the rows first whose key matches
//	text     row => the text that a search looks through
//	noun     what a row is, for counts
//	empty    the text when there are no rows
//	select   a selection, which gives each row a checkbox
export function table(page, { name, id = '', columns, rows, key, text, noun = 'row', empty, select }) {
  const query = page.query
  const found = search(rows, query.get(id + 'find'), text, key)
  const hit = onlyHit(found, query.get(id + 'find'), key)
  const [column, down] = chosen(columns, query.get(id + 'sort'))
  const sorted = column ? sort(found, column, down) : found
  const pages = Math.ceil(sorted.length / rowsAtOnce)
  const at = Math.min(Math.max(1, Number(query.get(id + 'page')) || 1), Math.max(1, pages))
  const from = (at - 1) * rowsAtOnce

  const leaf = to => {
    page.ask({ [id + 'page']: to })
    scrollTo(0, 0)
  }

  if (rows.length === 0) return nothing(empty)
  if (found.length === 0) return nothing(`None of ${plural(rows.length, noun)} matches “${query.get(id + 'find')}”.`)
  const kind = c => [c.number && 'number', c.minor && 'minor', c.whole && 'whole', c.fill && 'fill'].filter(Boolean).join(' ') || undefined
  return [
    h('div', { class: 'scroll', tabindex: 0, role: 'region', 'aria-label': name },
      h('table',
        h('thead', h('tr', select && h('th', { class: 'select' }, select.box('Choose all that match', found)), columns.map(c => {
          const chosen = c === column
          return h('th', { scope: 'col', class: kind(c), 'aria-sort': chosen && (down ? 'descending' : 'ascending') },
            c.by ? h('button', { type: 'button', onclick: () => page.ask({ [id + 'sort']: next(c, chosen, down), [id + 'page']: '' }) }, c.title)
              : c.title || h('span', { class: 'unseen' }, 'Actions'))
        }))),
        h('tbody', sorted.slice(from, from + rowsAtOnce).map(row => h('tr', { key: key(row), 'data-hit': row === hit && id + 'find' },
          select && h('td', { class: 'select' }, select.box(`Choose ${select.label(row)}`, [row])), columns.map(c => h('td', { class: kind(c) }, c.cell(row)))))))),
    pages > 1 && h('div', { class: 'pages' },
      h('span', `${count(from + 1)}–${count(Math.min(from + rowsAtOnce, sorted.length))} of ${plural(sorted.length, noun)}`),
      h('button', { type: 'button', disabled: at === 1, onclick: () => leaf(at - 1) }, 'Previous'),
      h('button', { type: 'button', disabled: at === pages, onclick: () => leaf(at + 1) }, 'Next')),
  ]
}

// finder is the search field of a table. Enter follows the first link of its only hit.
export const finder = (page, label, id = '') => h('input', {
  type: 'search', class: 'find', 'aria-label': label, placeholder: label, value: page.query.get(id + 'find') ?? '',
  oninput: event => page.ask({ [id + 'find']: event.target.value, [id + 'page']: '' }),
  onkeydown: event => {
    if (event.key !== 'Enter' || event.isComposing) return
    page.root.querySelector(`[data-hit="${CSS.escape(id)}find"] a[href]`)?.click()
  },
})

// onlyHit returns the row that a search has singled out: its only result, or the one whose key was typed in full.
const onlyHit = (found, words, key) => found.length === 1 ? found[0] : found.find(row => String(key(row)) === words?.trim())

// search returns the rows that contain all words: first the one whose key they are, then those that have them in their key.
function search(rows, words, text, key) {
  const wanted = (words ?? '').toLowerCase().split(/\s+/).filter(Boolean)
  if (wanted.length === 0 || !text) return rows
  const ranks = [[], [], []], within = has => wanted.every(word => has.includes(word))
  for (const row of rows) {
    if (!within(text(row).toLowerCase())) continue
    const name = String(key(row)).toLowerCase()
    ranks[wanted.length === 1 && name === wanted[0] ? 0 : within(name) ? 1 : 2].push(row)
  }
  return ranks.flat()
}

// chosen returns the sorted column. The address has its title, with a minus for descending order.
function chosen(columns, asked) {
  const down = asked?.startsWith('-') ?? false
  const title = down ? asked.slice(1) : asked
  return [columns.find(c => c.by && c.title.toLowerCase() === title), down]
}

// next returns the order after a click on a column. The clicks of a column go through descending and ascending for numbers, ascending and
// descending for texts, and then back to the default order.
function next(column, chosen, down) {
  const title = column.title.toLowerCase()
  const first = column.number ? `-${title}` : title, second = column.number ? title : `-${title}`
  return !chosen ? first : down === Boolean(column.number) ? second : ''
}

// sort orders rows by a column. Unknown values are last in both directions.
export function sort(rows, column, down) {
  return rows.map(row => [column.by(row), row]).sort(([a], [b]) => {
    const noA = a === null || a === undefined, noB = b === null || b === undefined
    if (noA || noB) return noA - noB
    const way = typeof a === 'number' && typeof b === 'number' ? a - b : order.compare(a, b)
    return down ? -way : way
  }).map(([, row]) => row)
}
