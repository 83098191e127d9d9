// One materialized view: its plan, its last refresh, its definition, and its first rows.

import { get, path, post, query } from '../api.js'
import { h } from '../dom.js'
import { bytes, count, lasted, localTimes, plural, span, time, visible } from '../format.js'
import { button, copier, facts, heading, link, named, nothing, notice, section, worded } from '../parts.js'
import { may } from '../session.js'
import { exportView } from '../transfer.js'
import { connectorState } from './connectors.js'
import { result } from './sql.js'

const shownRows = 100

const address = ({ params }, ...rest) => path('connect', params.worker, 'connectors', params.connector, 'view', ...rest)

export default {
  title: ({ params }) => params.connector,
  every: { view: 5_000 },
  loads: page => ({
    view: async signal => {
      const v = await get(address(page), signal)
      followRows(page, v)
      return v
    },
  }),
  draw: page => [
    heading(named(page.params.connector), link(path('connectors', page.params.worker, page.params.connector), 'Manage the connector')),
    page.part('view', v => [
      v.problems.map(sentence => notice('bad', worded(localTimes(sentence)))),
      v.notes.map(sentence => notice('warn', worded(localTimes(sentence)))),
      summary(v),
      h('section', h('div', { class: 'tools' }, h('h2', 'Query'), copier(() => v.query)), h('pre', { class: 'value', tabindex: 0 }, v.query)),
      section('Columns', facts(...v.columns.map(c => [visible(c.name), v.key?.includes(c.name) ? `${c.type}, key` : c.type]))),
      rows(page, v),
    ]),
  ],
}

const hasRows = v => v.refresh && v.outputVersion !== '' && may('topics', 'read', v.view)

// followRows reads the rows again if the view's topic has changed since they were read. One query runs at a time.
async function followRows(page, v) {
  const { memory } = page
  if (!hasRows(v) || memory.reading || v.outputVersion !== null && memory.version === v.outputVersion) return
  memory.reading = true
  try {
    page.data.rows = await post('/sql', { statement: `${v.statement} limit ${shownRows}` }, page.signal)
    memory.version = page.data.rows.complete ? v.outputVersion : undefined
    delete page.failed.rows
  } catch (failure) {
    page.failed.rows = failure
  }
  memory.reading = false
  page.draw()
}

const topic = name => may('topics', 'view', name) ? link(path('topics', name), named(name)) : named(name)

const topics = names => names.map((name, i) => [i > 0 && ', ', topic(name)])

const summary = ({ view, state, plan, reason, memoryGrowsWith: grows, refresh, everyMs, offsetsAdded, sources, format, outputVersion, written }) => facts(
  ['State', connectorState(state)],
  plan && ['Plan', plan],
  reason && ['Reason', worded(reason)],
  ['Refreshed', refresh ? time(Date.parse(refresh.at), 'second') : 'never'],
  ['Interval', span(everyMs)],
  refresh && outputVersion !== '' && ['Rows', count(refresh.rows)],
  refresh && plan === 'rerun' && ['Last run', `${plural(refresh.read, 'record')} in ${refresh.tookMs < 1000 ? span(refresh.tookMs) : lasted(refresh.tookMs)}`],
  refresh && ['Memory', `${bytes(refresh.memoryBytes)} of ${bytes(refresh.memoryLimitBytes)}`],
  grows && ['Memory grows with', grows],
  refresh && ['Behind', offsetsAdded === null ? 'unknown' : plural(offsetsAdded, 'offset')],
  refresh?.rejected > 0 && ['Rejected', plural(refresh.rejected, 'record')],
  ['Topic', [topic(view), `, ${format === 'avro' ? 'Avro' : 'JSON'}`]],
  written.length > 1 && ['Also writes', topics(written.slice(1))],
  ['Sources', topics(sources)])

function rows(page, v) {
  if (!may('topics', 'read', v.view)) return section('Rows', nothing('Your user lacks permission to read the topic of this view.'))
  if (!hasRows(v)) return section('Rows', nothing(v.refresh ? 'The view has no topic.' : 'The view has not completed a refresh yet.'))
  return h('section',
    h('div', { class: 'tools' }, h('h2', page.data.rows?.rows.length === shownRows && v.refresh.rows !== shownRows ? `First ${shownRows} rows` : 'Rows'),
      button('Download all rows', () => exportView(v.view, address(page, 'export')), { class: 'quiet' }),
      link(`/sql${query({ draft: `${v.statement} limit ${shownRows}` })}`, 'Open in SQL')),
    page.part('rows', answer => result(answer, { offersDownload: false })))
}
