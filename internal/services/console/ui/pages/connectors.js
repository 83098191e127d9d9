// The connectors of all Connect clusters, with the state of their tasks.

import { get, path, post, preview } from '../api.js'
import { known } from '../cluster.js'
import { createConnector, isViewClass } from '../connector_form.js'
import { h } from '../dom.js'
import { plural, shortened } from '../format.js'
import { changer, heading, link, named, nothing, notice, problem, state, worded } from '../parts.js'
import { selection } from '../selection.js'
import { may } from '../session.js'
import { finder, table } from '../table.js'

const change = changer('connectors')
const configurable = ({ worker, connectors }) => connectors && may('connectors', 'manage', undefined, { worker })

export default {
  title: 'Connectors',
  every: 5_000,
  loads: () => ({ workers: loadConnectors }),
  draw: page => [
    heading('Connectors', page.data.workers?.some(configurable) && change('Create connector', async () => {
      const made = await createConnector(page.data.workers.filter(configurable).map(w => w.worker))
      if (made) page.go(path('connectors', made.worker, made.name))
    }, { class: 'main' })),
    page.part('workers', workers => workers.length === 0 ? nothing('The console is not configured for a Connect cluster.') : list(page, workers)),
  ],
}

// loadConnectors requests the connectors of each Connect cluster. It returns {worker, connectors}, or {worker, failure} after an error.
export async function loadConnectors(signal) {
  const { connect } = await known()
  return Promise.all(connect.map(async worker => {
    try {
      return { worker, connectors: (await get(path('connect', worker, 'connectors'), signal)).connectors }
    } catch (failure) {
      return { worker, failure }
    }
  }))
}

// failedTasks returns the failed tasks of a connector, or the connector itself if it failed.
export const failedTasks = connector => connector.state === 'failed' ? [connector] : connector.tasks.filter(t => t.state === 'failed')

const address = c => path('connect', c.cluster, 'connectors', c.name)

export const deletion = 'Records that a connector has copied stay. A new connector with the same name continues from its offsets.'

// leftBehind says what a deleted connector leaves in other systems, such as a slot that makes a database keep its log.
export const leftBehind = (address, config) => get(`${address}/explain`).then(
  ({ leaves = [] }) => [leaves.map(sentence => notice('warn', worded(sentence))), (config.topics || config['topics.regex']) &&
    h('p', 'Its consumer group stays. Delete that too, unless you will create the sink again.')],
  failure => notice('warn', `It is unknown what the connector leaves behind. ${failure.message}`))

const actions = ({ tools, action, chosen }) => tools(
  ['Pause', 'Resume', 'Stop', 'Restart'].map(verb => action(verb, {
    fields: verb === 'Stop' && chosen.some(c => c.type === 'sink') && expiry(),
    act: c => post(`${address(c)}/${verb.toLowerCase()}`),
  })),
  chosen.every(c => may('connectors', 'manage', c.name, { worker: c.cluster })) && action('Delete', {
    fields: h('p', `This deletes their configurations. ${deletion}`), danger: true,
    load: c => preview('DELETE', address(c)), about: (c, config) => leftBehind(address(c), config),
  }))

function list(page, workers) {
  const rows = workers.flatMap(w => (w.connectors ?? []).map(c => ({ ...c, cluster: w.worker })))
  const select = selection(page, rows.filter(c => may('connectors', 'operate', c.name, { worker: c.cluster })), address, 'connector',
    c => workers.length > 1 ? `${c.name} (${c.cluster})` : c.name)
  return [
    workers.filter(w => w.failure).map(w => problem(w.failure, () => page.load(), workers.length > 1 && `(${w.worker})`)),
    rows.length > 0 && h('div', { class: 'tools' }, finder(page, 'Find a connector'), select && actions(select)),
    (rows.length > 0 || workers.some(w => w.connectors)) && table(page, {
      name: 'Connectors', rows, key: c => `${c.cluster}/${c.name}`, text: c => `${c.name} ${c.class} ${c.worst} ${c.cluster}`, noun: 'connector', empty: 'There are no connectors.',
      select,
      columns: [
        { title: 'Connector', by: c => c.name, cell: c => link(path('connectors', c.cluster, c.name, ...isView(c) ? ['view'] : []), named(c.name)) },
        { title: 'State', whole: true, by: c => c.worst, cell: c => connectorState(c.worst) },
        { title: 'Tasks', by: c => failedTasks(c).length, cell: tasks },
        { title: 'Type', minor: true, by: c => c.type, cell: c => isView(c) ? 'materialized view' : c.group ? ['sink, group ', link(path('groups', c.group), named(c.group))] : c.type },
        { title: 'Class', minor: true, whole: true, by: c => short(c.class), cell: c => named(short(c.class) || '–') },
        workers.length > 1 && { title: 'Cluster', minor: true, by: c => c.cluster, cell: c => named(c.cluster) },
      ].filter(Boolean),
    }),
  ]
}

function tasks(c) {
  const failed = c.tasks.filter(t => t.state === 'failed').length
  if (c.cause && c.worst !== 'failed') return [plural(c.tasks.length, 'task'), ', ', shortened(c.cause, 150)]
  return failed > 0 ? h('span', { class: 'bad' }, `${failed} of ${plural(c.tasks.length, 'task')} failed`) : c.tasks.length === 0 ? 'no tasks' : plural(c.tasks.length, 'task')
}

export const expiry = () =>
  notice('warn', 'The offsets of a stopped sink expire after offsets.retention.minutes, 7 days by default. A paused sink keeps them.')

// short removes the package from the name of a class.
const short = name => name.split('.').at(-1)

export const isView = c => isViewClass(c.class)

const grades = { running: 'good', blocked: 'bad', retrying: 'bad', failed: 'bad', paused: 'idle', stopped: 'idle' }

export const connectorState = word => state(word || 'starting', grades[word] ?? 'busy')
