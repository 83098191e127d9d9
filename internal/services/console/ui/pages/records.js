// The records of a topic: browse, search and follow.

import { get, path, query } from '../api.js'
import { h } from '../dom.js'
import { bytes, count, plural, time, visible } from '../format.js'
import { button, changer, copier, link, nothing, notice, problem } from '../parts.js'
import { produce } from '../produce.js'
import { details, glimpse } from '../record.js'
import { cell, chooser, columnsOf } from '../record_columns.js'
import { controls, filters, searches, suggestions, wanted, whyNone } from '../record_search.js'
import { Tail } from '../record_tail.js'
import { quoted } from '../sql_editor.js'
import { exportRecords, resendRecords, save } from '../transfer.js'
import { loadTopic, titled, top } from './topic.js'

const atOnce = 100

export default {
  title: titled('records'),
  every: { topic: 5_000 },
  loads: page => ({ topic: loadTopic(page), records: signal => page.query.has('live') ? follow(page, signal) : search(page, signal) }),
  draw: page => [
    top(page, '', changer('topics', 'write', page.params.topic)('Produce', async () => {
      if (await produce(page.params.topic, page.data.topic) && !page.query.has('live')) page.load() // a reload would empty the tail
    })),
    controls(page),
    page.query.has('live') ? live(page) : page.part('records', found => results(page, found)),
  ],
}

const address = (page, what) => path('topics', page.params.topic, what)

// search requests records until it has the number wanted or reaches the end of the topic. One answer covers some seconds of searching,
// so a rare text takes several. The page shows the result of each. A new search replaces the one before.
async function search(page, signal, found = { records: [], scanned: 0, problems: [] }, most = atOnce) {
  page.memory.tail?.close()
  page.memory.tail = undefined
  const mine = page.memory.search = {}
  try {
    do {
      const from = found.next ? { cursor: found.next } : { from: page.query.get('from') }
      const next = await get(address(page, 'records') + query({ ...wanted(page), ...from, limit: atOnce }), signal)
      found = { ...next, records: [...found.records, ...next.records], scanned: found.scanned + next.scanned, problems: [...found.problems, ...next.problems] }
      if (page.memory.search !== mine) return found
      page.data.records = found
      if (searches(page.query) && !found.more && found.records.length === 1) page.memory.open = new Set([id(found.records[0])]) // the only hit
      page.draw()
    } while (found.more && found.records.length < most && page.memory.search === mine)
  } finally {
    if (page.memory.search === mine) page.memory.search = undefined
  }
  return found
}

async function more(page) {
  const found = page.data.records
  try {
    await search(page, page.signal, found, found.records.length + atOnce)
    delete page.failed.records
  } catch (e) {
    page.failed.records = e
  }
  page.draw()
}

// follow shows new records as they arrive, the newest first.
async function follow(page, signal) {
  page.memory.tail?.close()
  page.memory.search = undefined
  const tail = page.memory.tail = new Tail()
  let drawing
  tail.connect(address(page, 'tail') + query(wanted(page)), () => {
    drawing ??= setTimeout(() => { drawing = undefined; page.draw() }, tail.paused ? 500 : 100)
  })
  signal.addEventListener('abort', () => tail.close())
}

function live(page) {
  const tail = page.memory.tail ?? new Tail(), { records } = tail
  const then = change => () => {
    change()
    page.draw()
  }
  return [
    tail.problem && problem(tail.problem),
    [...tail.gaps, tail.held].filter(Boolean).map(sentence => notice('warn', sentence)),
    h('div', { class: 'tools' },
      button(tail.paused ? 'Resume' : 'Pause', then(() => tail.paused ? tail.resume() : tail.pause()), { class: tail.paused && 'main' }),
      h('p', { class: `state wraps ${tail.paused ? 'idle' : 'busy'}`, role: 'status' }, tailState(tail, records.length),
        tail.skipped > 0 && `; skipped ${count(tail.skipped)} because they arrived too fast`,
        tail.dropped > 0 && `; the oldest ${count(tail.dropped)} are no longer kept`)),
    records.length > 0 && list(page, records),
    tail.size > records.length && h('div', { class: 'tools' }, button('Show older', then(() => tail.showOlder()))),
  ]
}

const tailState = ({ paused, waiting, connected, size }, shown) => paused ? `Paused: ${plural(waiting, 'new record')}`
  : !connected ? 'Connecting'
  : size === 0 ? 'Waiting for records'
  : size === shown ? `${plural(size, 'record')}, the newest first` : `The newest ${count(shown)} of ${plural(size, 'record')}`

function results(page, found) {
  const { records, scanned, total, more: rest, problems, notes } = found, searching = page.memory.search !== undefined
  const counted = searching ? h('span', { class: 'state busy', role: 'status' }, `Searching: ${count(scanned)} of ${plural(total, 'record')}`)
    : records.length > 0 && h('span', { class: 'muted', role: 'status' }, scanned > records.length
      ? `${count(records.length)} ${records.length === 1 ? 'match' : 'matches'} in ${plural(scanned, 'record')}` : plural(records.length, 'record'))
  const where = page.query.get('where'), draft = `select * from ${quoted(page.params.topic)}${where ? ` where ${where}` : ''} limit 100`
  return [
    problems.length > 0 && problem({ message: problems.join('\n') }),
    counted && h('div', { class: 'tools' }, counted, searching && button('Stop', () => { page.memory.search = undefined; page.draw() }, { class: 'quiet' }),
      h('span', { class: 'push' }), h('span', { class: 'minor' }, link(`/sql${query({ draft })}`, 'Query in SQL')),
      copier(() => location.href, 'Copy link'),
      records.length > 0 && chooser(page, records),
      records.length > 0 && [
        button('Download', () => save(page, records), { class: 'quiet', title: 'The records of the list, with all their bytes' }),
        button('Export…', () => exportRecords(page, found), { class: 'quiet' }),
        changer('topics', 'write')('Resend…', () => resendRecords(page, found), { class: 'quiet' }),
      ]),
    records.length === 0 && !searching && nothing(whyNone(page.query, found), ' ', notes?.join(' '),
      scanned > 0 && page.query.has('text') && 'This was searched as text, character by character, in keys and values.'),
    records.length > 0 && notes?.map(note => h('p', { class: 'small' }, note)),
    !searching && suggestions(page, found),
    records.length > 0 && list(page, records),
    !searching && rest && h('div', { class: 'tools' }, button(records.length < atOnce ? 'Continue search' : 'Show more', () => more(page))),
  ]
}

const id = r => `${r.partition}/${r.offset}`

function list(page, records) {
  const open = page.memory.open ??= new Set(), columns = columnsOf(page)
  const toggle = r => {
    if (!open.delete(id(r))) open.add(id(r))
    if (open.has(id(r))) page.memory.tail?.pause() // or new records would push it off the screen
    page.draw()
  }
  return h('div', { class: 'scroll', tabindex: 0, role: 'region', 'aria-label': 'Records' }, h('table', { class: 'records' },
    h('thead', h('tr', h('th', h('span', { class: 'unseen' }, 'Details')), h('th', 'Time'),
      ['Partition', 'Offset', 'Size'].map(title => h('th', { class: 'number minor' }, title)),
      ['Key', ...columns, 'Value'].map(title => h('th', visible(title))))),
    h('tbody', records.map(r => [
      h('tr', { key: id(r), class: 'record', onclick: event => { if (!event.target.closest('button') && getSelection().isCollapsed) toggle(r) } },
        h('td', { class: 'tight' }, h('button', { type: 'button', class: 'quiet', 'aria-expanded': String(open.has(id(r))), 'aria-label': `Record ${id(r)}`, onclick: () => toggle(r) }, open.has(id(r)) ? '▾' : '▸')),
        h('td', { class: 'tight time' }, time(r.timestamp),
          r.uncommitted && h('div', { class: 'warn', title: 'Aborted, or held back by an open transaction' }, 'not committed')),
        h('td', { class: 'number tight minor' }, r.partition), h('td', { class: 'number tight minor' }, count(r.offset)),
        h('td', { class: 'number tight minor' }, bytes(r.size)), h('td', { class: 'tight key' }, h('div', glimpse(r.key))),
        columns.map(column => h('td', { class: 'tight key chosen' }, h('div', { 'data-title': visible(column) }, cell(r.value, column)))),
        h('td', { class: 'fill mono' }, glimpse(r.value))),
      open.has(id(r)) && h('tr', { key: `${id(r)} open` }, h('td', { colspan: 7 + columns.length }, details(page, r, filters(page)))),
    ]))))
}
