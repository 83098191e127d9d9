// Partition reassignments: what moves, what waits and why; and the election of preferred leaders.

import { get, path, post, remove } from '../api.js'
import { load } from '../cluster.js'
import { dialog, field, input, tick } from '../dialog.js'
import { h } from '../dom.js'
import { bytes, count, lasted, percent, plural } from '../format.js'
import { bar, changer, heading, link, menu, named, nothing, notice, numbers, say, section, state, worded } from '../parts.js'
import { plan } from '../plan.js'
import { finder, table } from '../table.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter' })

export default {
  title: 'Reassignments',
  every: 3_000,
  loads: () => ({ running: signal => get('/reassignments', signal), cluster: load }),
  draw: page => [
    heading('Reassignments',
      page.data.cluster && change('Reassign partitions', () => reassign(page, page.data.cluster.brokers.filter(b => b.online)), { class: 'main' }),
      menu(change('Elect preferred leaders', () => elect(page)),
        page.data.running?.reassignments.length > 0 && change('Cancel all', () => cancel(page, page.data.running.reassignments), { class: 'danger' }))),
    page.part('running', ({ reassignments, balance }) => balance ? balancing(page, balance) : [
      reassignments.length > 10 && h('div', { class: 'tools' }, finder(page, 'Find a topic')),
      table(page, {
        name: 'Reassignments', rows: reassignments, key: m => `${m.topic}/${m.partition}`, noun: 'partition', text: m => m.topic, empty: 'No reassignment is in progress.',
        columns: [
          { title: 'Topic', by: m => m.topic, cell: m => link(path('topics', m.topic), named(m.topic)) },
          { title: 'Partition', number: true, by: m => m.partition, cell: m => m.partition },
          { title: 'Adding', cell: m => brokers(m.adding) },
          { title: 'Removing', cell: m => brokers(m.removing) },
          { title: '', cell: m => change('Cancel', () => cancel(page, [m]), { class: 'quiet danger', 'aria-label': `Cancel the reassignment of ${m.topic} ${m.partition}` }) },
        ],
      }),
    ]),
  ],
}

// sizeOf prefers the size on the disks: brokers report to the balancer only when it asks.
const sizeOf = (page, broker) => page.data.cluster?.brokers.find(b => b.id === broker.id)?.size ?? (broker.bytes || null)

// balancing shows what a cluster with a balancer tells.
const balancing = (page, b) => [
  b.note && notice('warn', h('strong', 'The balancer waits: '), worded(b.note), '.'),
  numbers(['Moving', count(b.moving.length), b.moving.length === 1 ? 'replica' : 'replicas'], ['Waiting', count(b.planned), 'planned'], ['Blocked', count(b.blocked), 'cannot move', b.blocked > 0 && 'bad'],
    ['Left to copy', bytes(b.bytesLeft), b.leftMs > 0 && `about ${lasted(b.leftMs)}`], ['Balancing', b.mode === 'needed' ? 'as needed' : b.mode, b.bytesPerSecond > 0 && `up to ${bytes(b.bytesPerSecond)}/s`]),
  section('Moving', moveTable(page, 'Moving', b.moving, 'No reassignment is in progress.',
    { title: 'Copied', number: true, by: m => m.done, cell: progress },
    { title: '', number: true, cell: m => change('Cancel', () => cancel(page, [m]), { class: 'quiet danger', 'aria-label': `Cancel the reassignment of ${m.topic} ${m.partition}` }) })),
  b.waiting.length > 0 && section('Waiting', moveTable(page, 'Waiting', b.waiting, '', { title: 'Size', number: true, minor: true, by: m => m.bytes, cell: m => bytes(m.bytes) }),
    b.waiting.length < b.planned + b.blocked && h('p', { class: 'small' }, `These are the first ${count(b.waiting.length)} of ${count(b.planned + b.blocked)}.`)),
  section('Brokers', table(page, {
    name: 'Brokers', id: 'brokers.', rows: b.brokers, key: one => one.id, noun: 'broker', empty: 'The cluster has no brokers.',
    columns: [
      { title: 'Broker', whole: true, by: one => one.id, cell: one => link(path('brokers', one.id), one.id) },
      { title: 'State', whole: true, cell: role },
      { title: 'Replicas', number: true, by: one => one.replicas, cell: one => count(one.replicas) },
      { title: 'Leaders', number: true, minor: true, by: one => one.leaders, cell: one => count(one.leaders) },
      { title: 'Size', number: true, by: one => sizeOf(page, one), cell: one => bytes(sizeOf(page, one)) },
      { title: '', number: true, cell: one => demotion(page, one) },
    ],
  })),
]

const moveTable = (page, name, rows, empty, ...more) => table(page, {
  name, id: `${name.toLowerCase()}.`, rows, key: m => `${m.topic}/${m.partition}/${m.from}/${m.to}`, noun: 'move', empty,
  columns: [
    { title: 'Partition', by: m => m.topic, cell: m => [link(path('topics', m.topic, 'partitions'), named(m.topic)), ` ${m.partition}`] },
    { title: 'Broker', whole: true, by: m => m.to, cell: m => m.from === null ? `to ${m.to}` : m.to === null ? `from ${m.from}` : `${m.from} → ${m.to}` },
    { title: 'Reason', by: m => m.why, cell: m => [m.blocked && [state('blocked', 'bad'), ' '], worded(m.why || 'by hand')] },
    ...more,
  ],
})

const progress = m => m.bytes === 0 ? '–' : [h('span', { class: 'minor' }, bar(m.done, m.bytes, `${bytes(m.done)} of ${bytes(m.bytes)}`, false)), ` ${percent(Math.min(m.done, m.bytes), m.bytes)}`]

function role({ setting, online, replicas }) {
  const doing = { drain: replicas === 0 ? 'drained' : 'draining', fill: 'filling', hold: 'held', demote: 'demoted' }[setting]
  return !online ? state(doing ? `offline, ${doing}` : 'offline', 'bad') : state(doing ?? 'online', doing ? 'busy' : 'good')
}

const brokers = ids => ids.length === 0 ? '–' : ids.join(', ')

// done shows a message, or throws an error with the partitions that failed.
function done({ failed }, message) {
  if (failed.length > 0) throw new Error(failed.slice(0, 20).map(f => `${f.topic} ${f.partition}: ${f.message}`).join('\n'))
  say(message)
}

async function elect(page) {
  await dialog({
    title: 'Elect preferred leaders',
    fields: () => h('p', 'The first replica of each partition becomes its leader, if it is in sync. Clients reconnect to the new leaders.'),
    button: 'Elect leaders',
    act: async () => {
      const answer = await post('/elections', {})
      done(answer, answer.elected === 0 ? 'The preferred leaders are the leaders already.' : `Elected the preferred leaders of ${plural(answer.elected, 'partition')}.`)
    },
  })
  page.load()
}

// demotion is the button that demotes a broker of the balancer's list, or ends that.
function demotion(page, { id, setting }) {
  const address = path('brokers', id, 'demotion')
  const [button, title, text, act] = setting === 'demote'
    ? ['End demotion', `End the demotion of broker ${id}`, 'Its leaderships return, unless auto.leader.rebalance.enable is false.', () => remove(address)]
    : ['Demote', `Demote broker ${id}`, 'It will lead only the partitions that no other in-sync replica can lead. It stays a follower, so writes with acks=all still wait for it.', () => post(address)]
  const replaces = ['fill', 'hold'].includes(setting) && h('p', `This replaces balance.broker=${setting}.`)
  return setting !== 'drain' && change(button, async () => {
    await dialog({ title, fields: () => [h('p', text), replaces], button, act })
    page.load()
  }, { class: 'quiet', 'aria-label': title })
}

async function cancel(page, moves) {
  await dialog({
    title: `Cancel ${plural(moves.length, 'reassignment')}`,
    fields: () => h('p', 'The replicas stay on their current brokers. Data that was copied so far is deleted.'),
    button: 'Cancel reassignment', danger: true,
    act: async () => done(await remove('/reassignments', { partitions: moves.map(({ topic, partition }) => ({ topic, partition })) }), 'Cancelled.'),
  })
  page.load()
}

async function reassign(page, online) {
  const { topics } = await get('/topics').catch(() => ({ topics: [] }))
  await dialog({
    title: 'Reassign partitions',
    fields: () => [
      field('Topic', input('topic', '', { list: 'topics', placeholder: 'all topics', autocomplete: 'off', spellcheck: 'false' })),
      h('datalist', { id: 'topics' }, topics.map(t => h('option', { value: t.name }))),
      h('fieldset', h('legend', 'Target brokers'), online.map(b => tick(`broker ${b.id}`, [`${b.id} `, h('small', named(b.rack ?? b.host))], true))),
      field('Replicas', input('replicas', '', { type: 'number', min: 1, placeholder: 'unchanged' })),
    ],
    button: 'Preview',
    act: async given => {
      const chosen = online.filter(b => given[`broker ${b.id}`])
      if (chosen.length === 0) throw new Error('Select at least one broker.')
      return preview(plan(await partitionsOf(given.topic ? [given.topic] : topics.map(t => t.name)), chosen, Number(given.replicas) || null))
    },
  })
  page.load()
}

// partitionsOf requests the partitions of topics, with a few requests at a time.
async function partitionsOf(topics) {
  const rest = [...topics], out = []
  await Promise.all(Array.from({ length: 6 }, async () => {
    for (let name; (name = rest.shift()) !== undefined;) {
      const { partitionList } = await get(path('topics', name))
      out.push(...partitionList.map(p => ({ topic: name, partition: p.partition, replicas: p.replicas })))
    }
  }))
  return out.sort((a, b) => a.topic < b.topic ? -1 : a.topic > b.topic ? 1 : a.partition - b.partition)
}

// preview shows a plan and submits it. Cancel returns to the form.
const preview = async changes => await dialog({
  wide: true,
  title: changes.length === 0 ? 'No changes' : `Reassign ${plural(changes.length, 'partition')}`,
  fields: () => changes.length === 0 ? nothing('The replicas are already spread evenly over these brokers.') : [
    h('p', h('strong', plural(changes.reduce((sum, c) => sum + c.after.filter(id => !c.before.includes(id)).length, 0), 'replica')), ' will be copied to other brokers. This uses their disks and network until it is done.'),
    h('div', { class: 'scroll' }, h('table',
      h('thead', h('tr', h('th', 'Topic'), h('th', { class: 'number' }, 'Partition'), h('th', 'Current replicas'), h('th', 'New replicas'))),
      h('tbody', changes.slice(0, 500).map(c => h('tr', h('td', named(c.topic)), h('td', { class: 'number' }, c.partition), h('td', brokers(c.before)), h('td', brokers(c.after))))))),
    changes.length > 500 && h('p', { class: 'muted' }, `and ${plural(changes.length - 500, 'more partition')}`),
  ],
  button: changes.length > 0 && 'Reassign',
  act: async () => done(await post('/reassignments', { partitions: changes.map(c => ({ topic: c.topic, partition: c.partition, replicas: c.after })) }), `Started ${plural(changes.length, 'reassignment')}.`),
}) ?? false
