// One connector: how it does and why, its traffic, its tasks with their errors, and its configuration.

import { get, path, post, preview, query } from '../api.js'
import { changeDialog } from '../change.js'
import { bytesIn, delayGraph, graphs, groupLagGraph, loadHistory, readGraph, recordsIn } from '../chart.js'
import { editConnector } from '../connector_form.js'
import { offsetsSection, replay } from '../connector_offsets.js'
import { failedOnRecord, failedRecordLinks, skipRecord } from '../connector_skip.js'
import { h } from '../dom.js'
import { count, localTimes, plural, visible } from '../format.js'
import { button, changer, copier, facts, heading, link, menu, more, named, nothing, notice, problem, say, section, worded } from '../parts.js'
import { write } from '../properties.js'
import { may } from '../session.js'
import { table } from '../table.js'
import { connectorState, deletion, expiry, failedTasks, isView, leftBehind } from './connectors.js'

const address = ({ params }, ...rest) => path('connect', params.worker, 'connectors', params.connector, ...rest)

export default {
  title: ({ params }) => params.connector,
  every: { connector: 5_000, explanation: 5_000, history: 5_000, queue: 5_000, offsets: 30_000 },
  loads: page => {
    let asked // the history needs the connector, and a reload of all shares one request
    const connector = signal => asked ??= get(address(page), signal)
    return {
      connector,
      explanation: signal => get(address(page, 'explain'), signal),
      ...manages(page) && { offsets: signal => get(address(page, 'offsets'), signal) },
      queue: async signal => {
        const name = queueOf(page.data.connector ?? await connector(signal))
        return name && may('topics', 'view', name) ? get(address(page, 'replay'), signal) : null
      },
      history: async signal => {
        const of = trafficOf(page.data.connector ?? await connector(signal))
        return of && loadHistory(page, of)(signal)
      },
    }
  },
  draw: page => [
    heading(named(page.params.connector), page.data.connector && actions(page, page.data.connector)),
    page.memory.failure && problem(page.memory.failure),
    h('div', { role: 'status', class: 'outcome' }, outcome(page)),
    page.part('connector', c => [
      page.failed.explanation && !page.failed.connector && notice('warn', `The findings are unknown. ${page.failed.explanation.message}`),
      findingsOf(page).map(sentence => notice(['failed', 'retrying', 'blocked'].includes(c.worst) ? 'bad' : 'warn', worded(localTimes(sentence)))),
      findingsOf(page).some(sentence => sentence.includes('`millrace connect dismiss ')) &&
        h('p', changer('connectors', 'manage', c.name, { worker: page.params.worker })('Dismiss findings', () => dismiss(page))),
      failedRecordLinks(c).map(one => h('p', one)),
      c.type === 'sink' && c.state === 'stopped' && expiry(),
      facts(['State', connectorState(c.worst)], ['Type', isView(c) ? link(path('connectors', page.params.worker, c.name, 'view'), 'materialized view') : c.type],
        c.group && ['Group', link(path('groups', c.group), named(c.group))],
        c.topics?.length > 0 && ['Topics', c.topics.map((t, i) => [i > 0 && ', ', link(path('topics', t), named(t))])],
        queueOf(c) && ['Dead letters', [link(path('topics', queueOf(c)), named(queueOf(c))),
          !page.failed.queue && page.data.queue && `, ${letters(page.data.queue)}`]],
        c.class !== '' && ['Class', named(c.class.split('.').at(-1))], ['Worker', named(c.worker || '–')], ['Connect cluster', named(page.params.worker)]),
      page.data.explanation?.progress && section('Progress', page.data.explanation.progress.map(sentence => h('p', visible(sentence)))),
      c.trace && h('pre', { class: 'value bad', tabindex: 0 }, c.trace),
      page.data.history && Object.values(page.data.history.recent).some(mean => mean !== null) && (c.group ? graphs(page, groupLagGraph(page), readGraph, delayGraph) : graphs(page, ...[recordsIn, bytesIn].map(g => ({ ...g, title: `${g.title} ${c.topics[0]}` })))),
      section('Tasks', tasks(page, c)),
      page.data.explanation?.events.length > 0 && more('Recent events', h('ul', { class: 'events' }, page.data.explanation.events.toReversed().map(e => h('li', visible(e))))),
      manages(page) && offsetsSection(page, address(page)),
      c.config ? configuration(page, c) : section('Configuration', nothing('Your user lacks Read on the config topic of this Connect cluster.')),
    ]),
  ],
}

const manages = ({ params }) => may('connectors', 'manage', params.connector, { worker: params.worker })

const queueOf = c => c.type === 'sink' && c.config?.['errors.deadletterqueue.topic.name']?.trim()

// letters describes a dead-letter queue. A replay leaves its records in the topic.
const letters = ({ records, pending }) => pending === null ? `${plural(records, 'record')}, of which some may have been replayed`
  : pending === records ? plural(records, 'record') : pending === 0 ? `${plural(records, 'record')}, all replayed`
    : `${plural(records, 'record')}, ${count(pending)} not replayed`

const findingsOf = page => !page.failed.explanation && page.data.explanation?.findings || []

// outcome returns the result of a restart, until the state that it describes has ended.
function outcome({ memory, data: { connector }, failed }) {
  if (memory.outcomeFor && (failed.connector || memory.outcomeFor !== String([connector.worst, connector.cause]))) memory.outcome = undefined
  return memory.outcome
}

// configuration requests what may be a secret only at a click, and forgets it when the configuration changes. Copy takes what is shown.
function configuration(page, { config }) {
  const { memory } = page, hidden = write(config)
  if (memory.revealed?.instead !== hidden || Date.now() > memory.revealed.until) memory.revealed = undefined
  const text = memory.revealed?.text ?? hidden
  const toggle = async () => {
    memory.revealed = memory.revealed ? undefined : await get(address(page, 'config'))
      .then(answer => ({ text: write(answer.config), instead: hidden, until: Date.now() + 60_000 }), e => say(e.message))
    page.draw()
  }
  return h('section', h('div', { class: 'tools' }, h('h2', 'Configuration'), copier(() => text),
    manages(page) && hidden.includes('[hidden]') && button(memory.revealed ? 'Hide secrets' : 'Show hidden values', toggle, { class: 'quiet' })),
  h('pre', { class: 'value', tabindex: 0 }, text))
}

async function dismiss(page) {
  const done = await changeDialog({
    title: ['Dismiss the findings of ', named(page.params.connector)],
    load: () => preview('POST', address(page, 'dismiss')),
    fields: all => all.length === 0 ? nothing('The connector has no lasting findings.')
      : [h('p', 'This clears these findings, and corrects no data.'), all.map(sentence => notice('warn', worded(sentence)))],
    button: all => all.length > 0 && 'Dismiss',
  })
  if (done) say(`Dismissed ${plural(done.dismissed, 'finding')}.`)
  page.load()
}

// trafficOf returns the address of what has the connector's history: the group of a sink, or the first topic of a source.
const trafficOf = c => c.group ? path('groups', c.group) : c.type === 'source' && c.topics?.length > 0 && may('topics', 'view', c.topics[0]) ? path('topics', c.topics[0]) : null

const operate = ({ params }) => changer('connectors', 'operate', params.connector, { worker: params.worker })

const tasks = (page, { tasks }) => table(page, {
  name: 'Tasks', rows: tasks, key: t => t.id, noun: 'task', empty: 'The connector has no tasks.',
  columns: [
    { title: 'Task', whole: true, by: t => t.id, cell: t => t.id },
    { title: 'State', by: t => t.state, cell: t => [connectorState(t.state), t.trace && h('pre', { class: 'value', tabindex: 0 }, t.trace)] },
    { title: 'Worker', minor: true, whole: true, by: t => t.worker, cell: t => named(t.worker) },
    { title: '', number: true, cell: t => operate(page)('Restart', () => restart(page, path('tasks', t.id, 'restart')), { class: 'quiet', 'aria-label': `Restart task ${t.id}` }) },
  ],
})

function actions(page, c) {
  const change = changer('connectors', 'manage', c.name, { worker: page.params.worker }), run = operate(page)
  const queue = queueOf(c)
  return [
    failedTasks(c).length > 0 ? run('Restart failed', () => restart(page, '/restart' + query({ failed: 'true' })), { class: 'main' }) : run('Restart', () => restart(page, '/restart')),
    c.state === 'paused' || c.state === 'stopped' ? run('Resume', () => steer(page, '/resume', 'Resuming the connector.')) : run('Pause', () => steer(page, '/pause', 'Pausing the connector.')),
    c.tasks.some(failedOnRecord) && change('Skip record', () => skipRecord(page, address(page), queue)),
    c.config && change('Configure', async () => { if (await editConnector(page.params.worker, page.params.connector)) page.load() }),
    menu(failedTasks(c).length > 0 && run('Restart all', () => restart(page, '/restart')), c.state !== 'stopped' && run('Stop', () => steer(page, '/stop', 'Stopping the connector.')),
      queue && change('Replay dead letters', () => replay(page, address(page))),
      change('Delete', () => drop(page), { class: 'danger' })),
  ]
}

// steer requests a change of state, and returns whether the worker took it. The worker answers before the change is done.
async function steer(page, what, message) {
  page.memory.outcome = page.memory.outcomeFor = page.memory.failure = undefined
  try {
    await post(address(page) + what)
    if (message) say(message)
  } catch (e) {
    page.memory.failure = e
  }
  await page.load()
  return !page.memory.failure
}

const settleLeast = 3_000, settleMost = 30_000

// restart reports what came of a restart. It watches for some seconds: the state is the old one at first, and a task often fails soon after its start.
async function restart(page, what) {
  if (!await steer(page, what)) return
  const waiting = page.memory.outcome = h('p', { class: 'state busy' }, 'Restarting…'), begun = Date.now()
  const starting = () => ['restarting', 'unassigned', ''].includes(page.data.connector.worst)
  while (Date.now() - begun < (starting() ? settleMost : settleLeast)) {
    page.draw()
    await new Promise(resolve => setTimeout(resolve, 500))
    if (page.signal.aborted || page.memory.outcome !== waiting) return
    await page.load('connector')
  }
  const { worst, cause, tasks } = page.data.connector
  page.memory.outcomeFor = String([worst, cause])
  page.memory.outcome = page.failed.connector ? undefined
    : worst === 'running' ? notice('good', `After the restart the connector runs, with ${tasks.length} of ${tasks.length} tasks.`)
    : ['failed', 'retrying', 'blocked'].includes(worst) ? notice('bad', h('strong', 'The restart did not help. '), cause)
    : notice('warn', `After the restart the connector is ${worst || 'starting'}.`)
  page.load()
}

async function drop(page) {
  const name = page.params.connector
  let left
  const done = await changeDialog({
    title: ['Delete connector ', named(name)],
    load: async () => {
      const now = await preview('DELETE', address(page))
      left = await leftBehind(address(page), now.state)
      return now
    },
    fields: () => [h('p', `This deletes its configuration. ${deletion}`), left],
    button: 'Delete connector', danger: true,
  })
  if (!done) return
  say(`Deleted connector ${name}.`)
  page.go('/connectors')
}
