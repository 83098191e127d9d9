// The editor of statements, with completion, and beside it the topics and their fields.

import { post } from './api.js'
import { area } from './dialog.js'
import { h } from './dom.js'
import { plural, visible } from './format.js'
import { button, loading } from './parts.js'
import { may } from './session.js'

const listedMost = 100, offeredMost = 8
const keywords = ['select', 'from', 'where', 'group by', 'order by', 'having', 'limit', 'join', 'distinct', 'between', 'interval', 'describe',
  'explain', 'count(*)', 'sum(', 'avg(', 'min(', 'max(', 'now()', 'date_trunc(', 'coalesce(', 'unnest(', 'table(', 'captured(']

// quoted writes the name of a topic for a statement.
export const quoted = topic => /^[a-z_][a-z\d_]*$/.test(topic) && !reserved.test(topic) ? topic : `"${topic}"`

const reserved = /^(select|from|where|group|having|order|limit|offset|as|on|join|and|or|not|is|in|i?like|case|when|then|else|end|union|with)$/

// readable returns the topics that a statement can name.
export const readable = topics => topics.filter(t => !t.internal && may('topics', 'read', t.name))

// topicsIn returns the names that follow from, join and describe.
export const topicsIn = statement => [...statement.matchAll(/\b(?:from|join|describe)\s+(?:table\s*\(\s*)?["']?([\w.-]+)/gi)].map(match => match[1])

// complete returns the word at the end of a text, and what it may stand for.
export function complete(before, topics, columns) {
  if (before.split("'").length % 2 === 0) return { word: '', offers: [] } // within a string
  const end = before.slice(-300), topic = /\b(?:from|join|describe)\s+(?:table\s*\(\s*)?("?[\w.-]*)$/i.exec(end)
  const word = topic ? topic[1] : /[\p{L}\d_."]*$/u.exec(end)[0]
  const plain = text => text.replaceAll('"', '').toLowerCase()
  const all = topic ? topics.map(quoted) : word ? [...columns, ...keywords] : []
  if (all.some(one => plain(one) === plain(word))) return { word, offers: [] }
  return { word, offers: [...new Set(all)].filter(one => plain(one).startsWith(plain(word))).slice(0, offeredMost) }
}

// described returns {rows} or {failure} of `describe TOPIC`, or {} until the page is drawn again with one of them.
function described(page, topic) {
  const all = page.memory.described ??= new Map()
  if (!all.has(topic)) {
    all.set(topic, {})
    post('/sql', { statement: `describe "${topic}"` }, page.signal).catch(failure => ({ failure })).then(answer => {
      all.set(topic, answer)
      page.draw()
    })
  }
  return all.get(topic)
}

// editor draws the field of the statement, with the tools below it.
export function editor(page, statement, tools) {
  const field = page.root.querySelector('textarea'), text = field?.value ?? statement
  const topics = readable(page.data.topics?.topics ?? []).map(t => t.name)
  const used = [...new Set(topicsIn(text))].filter(topic => topics.includes(topic))
  const columns = used.flatMap(topic => described(page, topic).rows?.map(([column]) => column) ?? [])
  const typing = field && page.memory.typedAt === field.selectionStart
  const { word, offers } = complete(typing ? text.slice(0, field.selectionStart) : '', topics, columns)

  // insert replaces the characters before the caret.
  const insert = (words, replaced = 0) => {
    const field = page.root.querySelector('textarea')
    field.focus()
    field.setRangeText(words, field.selectionStart - replaced, field.selectionEnd, 'end')
    dismiss()
  }
  const dismiss = () => { page.memory.typedAt = undefined; page.draw() }
  const onkeydown = event => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) event.target.form.requestSubmit()
    if (event.key === 'Tab' && !event.shiftKey && offers.length > 0) {
      event.preventDefault()
      insert(offers[0], word.length)
    } else if (/^(Escape|Arrow|Home|End|Page)/.test(event.key)) dismiss()
  }
  const oninput = ({ target }) => { page.memory.typedAt = target.selectionStart; page.draw() }
  const pick = topic => insert(text.trim() ? quoted(topic) : `select * from ${quoted(topic)} limit 100`)

  return h('div', { class: 'editor' },
    h('div',
      area('statement', statement, {
        rows: 8, required: true, 'aria-label': 'Statement', placeholder: 'select region, count(*) from orders group by region',
        onkeydown, oninput, onclick: dismiss,
      }),
      h('div', { class: 'tools' }, tools, offers.length > 0 && h('small', { class: 'minor push' }, 'Tab completes:'),
        offers.map(offer => button(visible(offer), () => insert(offer, word.length), { class: 'chip' })))),
    h('aside', { 'aria-label': 'Topics and fields' },
      used.map(topic => [h('h3', topic), fields(described(page, topic), insert)]),
      h('h3', 'Topics'),
      page.part('topics', () => h('ul', topics.slice(0, listedMost).map(topic => h('li', name(topic, () => pick(topic)))))),
      topics.length > listedMost && h('small', `Completion has ${plural(topics.length - listedMost, 'more topic')}.`)))
}

const name = (text, onclick) => button(visible(text), onclick, { class: 'quiet mono' })

const fields = ({ rows, failure }, insert) => failure ? h('small', { class: 'bad' }, failure.message) : !rows ? loading()
  : rows.length === 0 ? h('small', 'It has no records.')
  : h('ul', rows.map(([column, type]) => h('li', name(column, () => insert(column)), h('small', type))))
