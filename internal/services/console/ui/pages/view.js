// One materialized view: its last refresh, its definition, and its first rows.

import { get, path, post, query } from '../api.js'
import { h } from '../dom.js'
import { bytes, count, lasted, plural, span, time, visible } from '../format.js'
import { button, copier, facts, heading, link, named, nothing, notice, section, state, worded } from '../parts.js'
import { may } from '../session.js'
import { connectorState } from './connectors.js'
import { result } from './sql.js'

const shownRows = 100

export default {
  title: ({ params }) => params.connector,
  every: { view: 5_000 },
  loads: page => {
    const { worker, connector } = page.params
    const view = signal => get(path('connect', worker, 'connectors', connector, 'view'), signal)
    return {
      view,
      ...may('topics', 'read', connector) && {
        rows: async signal => {
          const v = await view(signal)
          return v.refresh ? post('/sql', { statement: statementOf(v) }, signal) : { pending: true }
        },
      },
    }
  },
  draw: page => [
    heading(named(page.params.connector), link(path('connectors', page.params.worker, page.params.connector), 'Manage the connector')),
    page.part('view', v => [
      v.problems.map(sentence => notice('bad', worded(sentence))),
      v.notes.map(sentence => notice('warn', worded(sentence))),
      summary(v),
      h('section', h('div', { class: 'tools' }, h('h2', 'Query'), copier(() => v.query)), h('pre', { class: 'value', tabindex: 0 }, v.query)),
      section('Columns', facts(...v.columns.map(c => [visible(c.name), v.key.includes(c.name) ? `${c.type}, key` : c.type]))),
      rows(page, v),
    ]),
  ],
}

const topic = name => may('topics', 'view', name) ? link(path('topics', name), named(name)) : named(name)

const summary = ({ view, state: word, refresh, everyMs, offsetsAdded, sources, format }) => facts(
  ['State', word === 'blocked' ? state(word, 'bad') : connectorState(word)],
  ['Refreshed', refresh ? time(Date.parse(refresh.at), 'second') : 'never'],
  ['Interval', span(everyMs)],
  refresh && ['Rows', count(refresh.rows)],
  refresh && ['Last run', `${plural(refresh.read, 'record')} in ${refresh.tookMs < 1000 ? span(refresh.tookMs) : lasted(refresh.tookMs)}`],
  refresh && ['Memory', `${bytes(refresh.memoryBytes)} of ${bytes(refresh.memoryLimitBytes)}`],
  refresh && ['Behind', offsetsAdded === null ? 'unknown' : plural(offsetsAdded, 'offset')],
  ['Topic', [topic(view), `, ${format === 'avro' ? 'Avro' : 'JSON'}`]],
  ['Sources', sources.map((name, i) => [i > 0 && ', ', topic(name)])])

// statementOf qualifies each column, because one may be called key or value.
function statementOf({ view, columns, key }) {
  const order = key.map(name => columns.findIndex(c => c.name === name) + 1)
  return `select ${columns.map(c => `value."${c.name}"`).join(', ')} from table("${view}") order by ${order.join(', ')} limit ${shownRows}`
}

function rows(page, v) {
  if (!may('topics', 'read', v.view)) return section('Rows', nothing('Your user lacks permission to read the topic of this view.'))
  return h('section',
    h('div', { class: 'tools' }, h('h2', v.refresh?.rows > shownRows ? `First ${shownRows} rows` : 'Rows'),
      button('Reload', () => page.load('rows'), { class: 'quiet' }), link(`/sql${query({ draft: statementOf(v) })}`, 'Open in SQL')),
    page.part('rows', answer => answer.pending ? nothing('The view has not completed a refresh yet.') : result(answer)))
}
