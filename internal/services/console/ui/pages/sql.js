// Queries in SQL over topics.

import { get, post } from '../api.js'
import { h } from '../dom.js'
import { cut, plural, visible } from '../format.js'
import { button, download, heading, nothing, notice, section } from '../parts.js'
import { editor, quoted, readable } from '../sql_editor.js'

export default {
  title: 'SQL',
  loads: page => ({
    topics: signal => get(page.query.has('q') ? '/topics?brief=true' : '/topics', signal),
    ...page.query.has('q') && { answer: signal => ask(page, signal) },
  }),
  draw: page => [
    heading('SQL'),
    h('form', { class: 'search', onsubmit: event => { event.preventDefault(); run(page, new FormData(event.target).get('statement')) } },
      editor(page, page.query.get('q') ?? page.query.get('draft') ?? '', [
        h('button', { class: 'main' }, 'Run'),
        page.memory.running ? button('Stop', () => page.memory.running.abort()) : h('small', { class: 'minor' }, 'or Ctrl+Enter'),
      ])),
    page.query.has('q') ? page.part('answer', drawn) : page.data.topics && examples(page, page.data.topics.topics),
  ],
}

const results = new WeakMap()

// drawn describes an answer once, since each key that is typed draws the page.
const drawn = answer => results.get(answer) ?? results.set(answer, result(answer)).get(answer)

function run(page, statement) {
  delete page.data.answer
  delete page.failed.answer
  page.navigate({ q: statement, draft: '' })
  page.load('answer')
}

// ask runs the statement of the address, and ends the one before.
async function ask(page, signal) {
  page.memory.running?.abort()
  const running = page.memory.running = new AbortController(), statement = page.query.get('q')
  page.draw()
  try {
    return await post('/sql', { statement }, AbortSignal.any([signal, running.signal]))
  } catch (e) {
    if (e.name === 'AbortError') throw new Error('The query was stopped.')
    pointAt(page.root.querySelector('textarea'), statement, e.message)
    throw e
  } finally {
    if (page.memory.running === running) page.memory.running = undefined
  }
}

// pointAt selects the word at the place that an error names.
function pointAt(field, statement, message) {
  const [, line, column] = /^line (\d+), column (\d+)/.exec(message) ?? []
  if (!line || field?.value !== statement) return
  const lines = statement.split('\n'), at = [...lines.slice(0, line - 1), [...lines[line - 1] ?? ''].slice(0, column - 1).join('')].join('\n').length
  field.focus()
  field.setSelectionRange(at, at + /^(\w+|.?)/.exec(statement.slice(at))[0].length)
}

function examples(page, topics) {
  const largest = readable(topics).reduce((a, b) => !a || b.records > a.records ? b : a, null)
  if (!largest) return nothing('There is no topic to query.')
  const topic = quoted(largest.name)
  return section('Examples', h('ul', { class: 'examples' }, [
    [`select * from ${topic} limit 10`, 'Some records, with a column for each field'],
    [`select count(*) from ${topic} where rowtime > now() - interval '1 hour'`, 'How many records came in the last hour'],
    [`select key, count(*) from ${topic} group by key order by 2 desc limit 10`, 'The most frequent keys'],
    [`select * from table(${topic}) limit 10`, 'The last value of each key'],
  ].map(([statement, what]) => h('li', h('small', what), button(statement, () => run(page, statement), { class: 'quiet mono' })))))
}

// result shows an answer of /sql.
export function result({ columns, rows, complete, incomplete, notes, summary }, { offersDownload = true } = {}) {
  const warning = !complete && notice('warn', h('strong', 'This answer is incomplete. '), incomplete.join(' '))
  const kind = c => c.type === 'number' ? 'number' : c.name === 'plan' ? 'plan' : 'cell'
  return [
    warning,
    h('div', { class: 'tools' }, h('span', { class: complete ? 'muted' : 'warn', role: 'status' }, `${plural(rows.length, 'row')}${complete ? '' : ', incomplete'}. ${summary}`),
      offersDownload && rows.length > 0 && button('Download', // spreadsheets read UTF-8 only after a byte-order mark
        () => download(complete ? 'result.csv' : 'result-incomplete.csv', 'text/csv', '\ufeff', csv(columns, rows)), { class: 'quiet' })),
    notes?.map(note => h('p', { class: 'small' }, note)),
    rows.length === 0 ? nothing(complete ? 'No row matches.' : 'No row was found so far.') : h('div', { class: 'scroll', tabindex: 0, role: 'region', 'aria-label': 'Result' },
      h('table', { class: 'narrow result' },
        h('thead', h('tr', columns.map(c => h('th', { scope: 'col', class: kind(c) }, visible(c.name))))),
        h('tbody', rows.map(row => h('tr', row.map((cell, i) =>
          h('td', { class: kind(columns[i]) }, cell === null ? h('i', { class: 'muted' }, 'null') : h('bdi', visible(cut(cell, 2000)))))))))),
    rows.length > 10 && warning,
  ]
}

// csv writes a result for spreadsheets. They would run a text that begins like a formula, and rewrite 007 or a number with many digits,
// so these get an apostrophe in front, as in an export.
export function csv(columns, rows) {
  const survives = (text, type) => /^(0|-?[1-9]\d{0,10})$/.test(text) ||
    type === 'number' && /^-?\d+(\.\d+|(\.\d+)?e[-+]?\d+)$/i.test(text) && text.replace(/e.*|\D/gi, '').replace(/^0+/, '').length <= 15
  const cell = (text, i) => text === null ? '' : survives(text, columns[i].type) ? text
    : `"${/^[=+\-@\t\r]|^[ .(]*\d[\d .,:/%eE+)-]*$/.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`
  return [columns.map(c => c.name), ...rows].map(row => row.map(cell).join(',') + '\r\n').join('')
}
