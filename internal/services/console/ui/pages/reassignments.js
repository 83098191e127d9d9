// Partition reassignments: what moves, what waits and why; and the election of preferred leaders.

import { get, path, post, preview } from '../api.js'
import { changeDialog } from '../change.js'
import { load } from '../cluster.js'
import { dialog, field, input, tick } from '../dialog.js'
import { h } from '../dom.js'
import { bytes, count, lasted, percent, plural, ranges } from '../format.js'
import { bar, changer, heading, link, menu, named, nothing, notice, numbers, say, section, state, worded } from '../parts.js'
import { plan } from '../plan.js'
import { finder, table } from '../table.js'
import { brokerState } from './brokers.js'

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
      { title: 'State', whole: true, cell: brokerState },
      { title: 'Replicas', number: true, by: one => one.replicas, cell: one => count(one.replicas) },
      { title: 'Leaders', number: true, minor: true, by: one => one.leaders, cell: one => count(one.leaders) },
      { title: 'Size', number: true, by: one => sizeOf(page, one), cell: one => bytes(sizeOf(page, one)) },
      { title: '', number: true, cell: one => [demotion(page, one), drain(page, one)] },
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

const brokers = ids => ids.length === 0 ? '–' : ids.join(', ')

// done shows a message, or else for which partitions the change was applied, and why it failed for the others.
async function done({ applied, failed }, message) {
  if (failed.length === 0) return say(message)
  const errors = failed.slice(0, 20).map(f => `${f.topic} ${f.partition}: ${f.message}`)
  if (failed.length > errors.length) errors.push(`And ${plural(failed.length - errors.length, 'more partition')}.`)
  if (!applied?.length) throw new Error(['Nothing was changed.', ...errors].join('\n'))
  await dialog({
    title: 'Applied in part',
    fields: () => [
      h('p', 'The change was applied to ', applied.map((t, i) => [i > 0 && '; ', named(t.topic), ` ${ranges(t.partitions)}`]), '.'),
      h('p', `It failed for ${plural(failed.length, 'partition')}:`), errors.map(text => notice('bad', text)),
    ],
  })
}

async function elect(page) {
  await dialog({
    title: 'Elect preferred leaders',
    fields: () => h('p', 'The first replica of each partition becomes its leader, if it is in sync. Clients reconnect to the new leaders.'),
    button: 'Elect leaders',
    act: async () => {
      const answer = await post('/elections', {})
      await done(answer, answer.elected === 0 ? 'The preferred leaders are the leaders already.' : `Elected the preferred leaders of ${plural(answer.elected, 'partition')}.`)
    },
  })
  page.load()
}

// roleButton is a button that changes balance.broker of a broker. offered says for which of its values the change makes sense.
const roleButton = (page, { method, address, button, title, text, offered }) => change(button, async () => {
  await changeDialog({
    title, load: () => preview(method, address), button: b => offered(b.setting) && button,
    fields: b => !offered(b.setting) ? h('p', 'The broker is now ', brokerState(b), '.')
      : [h('p', text(b)),
        method === 'POST' && ['fill', 'hold', 'demote'].includes(b.setting) && h('p', `This replaces balance.broker=${b.setting}.`)],
  })
  page.load()
}, { class: 'quiet', 'aria-label': title })

const demotion = (page, { id, setting }) => setting !== 'drain' && roleButton(page, {
  address: path('brokers', id, 'demotion'),
  ...setting === 'demote' ? {
    method: 'DELETE', button: 'End demotion', title: `End the demotion of broker ${id}`, offered: now => now === 'demote',
    text: () => 'Its leaderships return, unless auto.leader.rebalance.enable is false.',
  } : {
    method: 'POST', button: 'Demote', title: `Demote broker ${id}`, offered: now => now !== 'demote' && now !== 'drain',
    text: () => 'It will lead only the partitions that no other in-sync replica can lead. ' +
      'It stays a follower, so writes with acks=all still wait for it.',
  },
})

const drain = (page, { id, setting }) => roleButton(page, {
  address: path('brokers', id, 'drain'),
  ...setting === 'drain' ? {
    method: 'DELETE', button: 'End drain', title: `End the drain of broker ${id}`, offered: now => now === 'drain',
    text: () => 'The broker gets its share of replicas again, unless balancing is off.',
  } : {
    method: 'POST', button: 'Drain', title: `Drain broker ${id}`, offered: now => now !== 'drain',
    text: b => `Its ${plural(b.replicas, 'replica')} will move to the other brokers. ` +
      'If the node is also a controller, it stays a voter of the quorum.',
  },
})

const placesOf = moves => moves.map(({ topic, partition }) => ({ topic, partition }))

async function cancel(page, moves) {
  await changeDialog({
    title: 'Cancel reassignments',
    load: () => preview('DELETE', '/reassignments', { partitions: placesOf(moves) }),
    fields: moving => h('p', moving.length === 0 ? 'These partitions are no longer moving.'
      : `This cancels ${plural(moving.length, 'reassignment')}. The replicas stay on their current brokers. Data that was copied so far is deleted.`),
    button: moving => moving.length > 0 && 'Cancel reassignment', danger: true,
    act: async now => done(await now.apply({ partitions: placesOf(now.state) }), 'Cancelled.'),
  })
  page.load()
}

// A broker that drains takes no new replica.
const drains = ({ activity }) => activity === 'draining' || activity === 'drained'

async function reassign(page, online) {
  await changeDialog({
    title: 'Reassign partitions',
    load: async () => ({ state: (await get('/topics?brief=true')).topics }),
    fields: topics => [
      field('Topic', input('topic', '', { list: 'topics', placeholder: 'all topics', autocomplete: 'off', spellcheck: 'false' })),
      h('datalist', { id: 'topics' }, topics.map(t => h('option', { value: t.name }))),
      h('fieldset', h('legend', 'Target brokers'), online.map(b => tick(`broker ${b.id}`,
        [`${b.id} `, h('small', named(b.rack ?? b.host), drains(b) && `, ${b.activity}`)], !drains(b), { disabled: drains(b) }))),
      field('Replicas', input('replicas', '', { type: 'number', min: 1, placeholder: 'unchanged' }),
        'An internal topic keeps its number of replicas unless you name it.'),
    ],
    button: 'Preview',
    act: async (_, given) => {
      const chosen = online.filter(b => given[`broker ${b.id}`])
      if (chosen.length === 0) throw new Error('Select at least one broker.')
      return await changeDialog({
        wide: true, title: 'New replicas', load: () => previewPlan(given.topic.trim(), chosen, Number(given.replicas) || null), fields: effect,
        button: changes => changes.length > 0 && 'Reassign',
        act: async now => done(await now.apply(), `Started ${plural(now.state.length, 'reassignment')}.`),
      }) ?? false // Cancel returns to the form
    },
  })
  page.load()
}

// previewPlan plans for one topic, or for all. The replicas of a moving partition include its old and its new ones, so it cannot be planned.
async function previewPlan(topic, chosen, replicas) {
  const moving = (await get('/reassignments')).reassignments.find(m => !topic || m.topic === topic)
  if (moving) throw new Error(`Partition ${moving.partition} of ${moving.topic} is already moving. Wait for that reassignment, or cancel it.`)
  const partitions = await partitionsOf(topic ? [topic] : (await get('/topics?brief=true')).topics.map(t => t.name))
  if (partitions.length === 0) throw new Error('There are no topics.')
  const changes = plan(partitions.map(p => ({ ...p, keepsCount: p.internal && !topic })), chosen, replicas)
  const now = await preview('POST', '/reassignments',
    { partitions: changes.map(c => ({ topic: c.topic, partition: c.partition, replicas: c.after })) })
  const current = new Map(now.state.map(p => [`${p.topic}/${p.partition}`, String(p.replicas)]))
  if (changes.some(c => current.get(`${c.topic}/${c.partition}`) !== String(c.before))) throw new Error('The replicas have just changed.')
  return { ...now, state: changes }
}

// partitionsOf requests the partitions of topics, with a few requests at a time.
async function partitionsOf(topics) {
  const rest = [...topics], out = []
  await Promise.all(Array.from({ length: 6 }, async () => {
    for (let name; (name = rest.shift()) !== undefined;) {
      const { partitionList, internal } = await get(path('topics', name))
      out.push(...partitionList.map(p => ({ topic: name, partition: p.partition, replicas: p.replicas, internal })))
    }
  }))
  return out.sort((a, b) => a.topic < b.topic ? -1 : a.topic > b.topic ? 1 : a.partition - b.partition)
}

// effect shows a plan.
function effect(changes) {
  if (changes.length === 0) return nothing('The replicas are already spread evenly over these brokers.')
  const sum = count => changes.reduce((all, c) => all + count(c), 0)
  const copied = sum(c => c.after.filter(id => !c.before.includes(id)).length), lowered = changes.filter(c => c.after.length < c.before.length)
  return [
    h('p', `Reassign ${plural(changes.length, 'partition')}: `, h('strong', plural(copied, 'replica')), ' will be copied to other brokers.',
      copied > 0 && ' This uses their disks and network until it is done.'),
    lowered.length > 0 && notice('warn',
      h('strong', `${plural(sum(c => Math.max(0, c.before.length - c.after.length)), 'replica')} will be deleted. `),
      `That leaves ${plural(lowered.length, 'partition')} with fewer copies of the records.`,
      lowered.some(c => c.after.length === 1) && ' With one replica, the loss of its disk loses them.'),
    h('div', { class: 'scroll' }, h('table',
      h('thead', h('tr', h('th', 'Topic'), h('th', { class: 'number' }, 'Partition'), h('th', 'Current'), h('th', 'New'))),
      h('tbody', changes.slice(0, 500).map(c =>
        h('tr', h('td', named(c.topic)), h('td', { class: 'number' }, c.partition), h('td', brokers(c.before)), h('td', brokers(c.after))))))),
    changes.length > 500 && h('p', { class: 'muted' }, `and ${plural(changes.length - 500, 'more partition')}`),
  ]
}
