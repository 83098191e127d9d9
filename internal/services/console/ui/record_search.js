// The form that selects records, and the ways to narrow or widen a search.

import { choice, field, input } from './dialog.js'
import { h } from './dom.js'
import { plural, time, visible } from './format.js'
import { button } from './parts.js'
import { conditionOf, isCondition, readTime } from './typed.js'

// The ways to search, by the parameter of the API.
const ways = { text: 'Text', where: 'Condition', exactKey: 'Exact key', key: 'Text in the key', value: 'Text in the value', header: 'Text in a header' }

const noSearch = Object.fromEntries(Object.keys(ways).map(name => [name, '']))

// filters returns the parameters that say how a record is shown and what is marked in it.
export const filters = page =>
  Object.fromEntries(['decode', 'valueSchema', 'isolation', ...Object.keys(ways)].map(name => [name, page.query.get(name)]))

// wanted returns the parameters that the address and the API share.
export const wanted = page => ({ ...filters(page), partition: page.query.get('partition') })

const guess = words => isCondition(words) ? 'where' : 'text'

// searches reports whether an address selects records by their content.
export const searches = query => Object.keys(ways).some(name => query.has(name))

function show(page, query) {
  delete page.data.records
  delete page.failed.records
  if (query.live !== false) page.memory.open = new Set() // a record that was opened in the tail stays open after it
  page.navigate(query)
  page.load('records')
}

function submit(page, form) {
  const f = Object.fromEntries(new FormData(form))
  const from = f.from === 'offset' ? f.offset : f.from === 'time' ? `time:${readTime(f.time)}` : f.from === 'newest' ? '' : f.from
  show(page, { partition: f.partition, decode: f.decode, valueSchema: f.valueSchema, isolation: f.isolation, ...noSearch, [f.way || guess(f.words)]: f.words, ...f.from && { from } })
}

// controls is the form. Typed text applies on submit, because each search loads the cluster.
export function controls(page) {
  const q = page.query, live = q.has('live')
  const way = Object.keys(ways).find(name => q.has(name)) ?? 'text', words = q.get(way) ?? ''
  const more = page.memory.more ??= ['partition', 'decode', 'valueSchema', 'isolation'].some(name => q.has(name))
  return h('form', { class: 'search', role: 'search', 'aria-label': 'Which records', onsubmit: event => { event.preventDefault(); submit(page, event.target) } },
    h('div', { class: 'tools' },
      h('div', { class: 'joined' },
        input('words', words, { type: 'search', spellcheck: 'false', autocomplete: 'off', placeholder: 'Text, or a condition such as orderId = 4711 and total > 100', 'aria-label': 'Search' }),
        h('button', { class: 'main' }, 'Search')),
      choice('way', way === guess(words) ? '' : way, [['', 'Text or condition'], ...Object.entries(ways)], { key: 'way', 'aria-label': 'How to search' }),
      !live && start(page),
      button(live ? 'Stop following' : 'Follow live', () => show(page, { live: !live && 'yes' }), { key: 'live' }),
      button('More', () => { page.memory.more = !more; page.draw() }, { key: 'more', class: 'disclose', 'aria-expanded': String(more) })),
    h('div', { class: 'tools', hidden: !more, onchange: event => event.target.form.requestSubmit() }, rest(page)))
}

function start(page) {
  const from = page.query.get('from') ?? 'newest', at = from.startsWith('time:'), offset = /^\d+$/.test(from)
  const kind = page.memory.from ?? (at ? 'time' : offset ? 'offset' : from)
  const check = ({ target }) => target.setCustomValidity(readTime(target.value) === null ? 'Write a time as 2026-02-03 14:05, 14:05 or 2 hours ago.' : '')
  const choose = ({ target }) => {
    page.memory.from = target.value
    page.draw()
    if (target.value === 'newest' || target.value === 'oldest') target.form.requestSubmit()
  }
  return [
    choice('from', kind, [['newest', 'Newest'], ['oldest', 'Oldest'], ['offset', 'From offset'], ['time', 'From time']], { key: 'from', 'aria-label': 'From', onchange: choose }),
    kind === 'offset' && input('offset', offset ? from : '0', { key: 'offset', type: 'number', min: 0, required: true, 'aria-label': 'Offset' }),
    kind === 'time' && input('time', at ? time(Number(from.slice(5)), 'second') : '1 hour ago', { key: 'time', required: true, oninput: check, 'aria-label': 'Time' }),
  ]
}

function rest({ query, data }) {
  const asked = query.get('partition') ?? '', partitions = new Set([...data.topic?.partitionList.map(p => String(p.partition)) ?? [], asked].filter(Boolean))
  return [
    field('Partition', choice('partition', asked, [['', 'all'], ...partitions])),
    field('Format', choice('decode', query.get('decode') ?? '', [['', 'automatic'], 'text', 'json', 'hex', 'base64', 'int16', 'int32', 'int64', 'float32', 'float64'])),
    field('Schema', input('valueSchema', query.get('valueSchema') ?? '',
      { placeholder: 'subject#Message', title: 'For values without the id of their schema', spellcheck: 'false' })),
    field('Transactions', choice('isolation', query.get('isolation') === 'read_uncommitted' ? 'read_uncommitted' : '',
      [['', 'committed only'], ['read_uncommitted', 'all records']])),
  ]
}

// whyNone explains an answer without records. If the search has read none, the topic may still have some outside its bounds.
export function whyNone(query, { scanned, total }) {
  if (scanned > 0) return `None of ${plural(scanned, 'record')} matches.`
  const from = query.get('from') ?? '', partitions = query.get('partition')
  const bounds = [
    partitions && `in partition ${partitions}`,
    /^\d+$/.test(from) && `from offset ${from} on`,
    from.startsWith('time:') && 'from this time on',
    total > 0 && query.has('where') && 'within the partitions, offsets and times that the condition allows',
  ].filter(Boolean)
  const records = total > 0 && bounds.length === 0 && query.get('isolation') !== 'read_uncommitted' || query.get('isolation') === 'read_committed'
    ? 'committed records' : 'records'
  return `There are no ${records} ${bounds.join(', ') || 'here'}.`
}

// suggestions offers the searches that could be meant: the exact match among many hits of a text, or a wider search after none.
export function suggestions(page, { records }) {
  const q = page.query, text = q.get('text'), meant = text && conditionOf(text)
  const offer = (label, query) => button(label, () => show(page, { ...noSearch, ...query }), { class: 'chip' })
  const all = [
    ...text && records.length > 1 ? [
      ...conditionsFor(text, records).map(where => offer(visible(where), { where })),
      records.some(r => r.key?.text === text) && offer(`Exact key ${visible(text)}`, { exactKey: text }),
    ] : [],
    ...text && records.length === 0 ? [
      meant && offer(visible(meant), { where: meant }),
      offer('Search in headers', { header: text }),
    ] : [],
    records.length === 0 && q.has('where') && offer('Search for it as text', { text: q.get('where') }),
  ].filter(Boolean)
  return all.length > 0 && h('div', { class: 'tools' }, h('span', { class: 'muted' },
    records.length === 0 ? 'Try:' : text ? 'Only exact matches:' : ''), all)
}

// conditionsFor returns conditions for the fields of JSON values that equal a text.
export function conditionsFor(text, records) {
  const found = new Set()
  const walk = (value, place) => {
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
      for (const [name, inner] of Object.entries(value)) walk(inner, `${place}.${/^[a-z_]\w*$/i.test(name) ? name : `"${name.replaceAll('"', '""')}"`}`)
    } else if (typeof value === 'number' && String(value) === text) found.add(`${place} = ${text}`)
    else if (value === text) found.add(`${place} = '${text.replaceAll("'", "''")}'`)
  }
  for (const { value } of records.slice(0, 200)) {
    try {
      if (value?.text.startsWith('{') && value.text.length < 20_000) walk(JSON.parse(value.text), 'value')
    } catch {} // it only begins like JSON
  }
  return [...found].slice(0, 3)
}
