// One group: how it does and why, its history, its offsets and its members.

import { get, path, preview, query } from '../api.js'
import { changeDialog } from '../change.js'
import { delayGraph, graphs, groupLagGraph, loadHistory, readGraph } from '../chart.js'
import { lettersNotice, lettersSection } from '../dead_letters.js'
import { choice, dialog, field, input, tick } from '../dialog.js'
import { h } from '../dom.js'
import { clock, count, lasted, plural, ranges, rate, span, time, visible } from '../format.js'
import { changer, facts, heading, link, menu, more, named, nothing, notice, numbers, say, section } from '../parts.js'
import { aclsAllow } from '../session.js'
import { settings } from '../settings.js'
import { finder, table } from '../table.js'
import { readTime } from '../typed.js'
import { loadConnectors } from './connectors.js'
import { conditions, lagColumns, withoutCommit } from './groups.js'

const address = ({ params }, ...rest) => path('groups', params.group, ...rest)

export default {
  title: ({ params }) => params.group,
  every: { group: 2_000, history: 3_000, explanation: 10_000, letters: 30_000, configs: 30_000 },
  loads: page => ({
    group: signal => get(address(page), signal), history: loadHistory(page, address(page)), explanation: signal => get(address(page, 'explain'), signal),
    letters: signal => get(address(page, 'dead-letters'), signal),
    configs: signal => get(address(page, 'configs'), signal).then(withDelay),
  }),
  draw: page => [
    heading(named(page.params.group), page.data.group && actions(page, page.data.group)),
    page.part('group', group => [
      why(group, page.failed.explanation ? undefined : page.data.explanation),
      lettersNotice(page.data.letters),
      totals(group, page.data.explanation),
      group.type === 'share' && [page.data.configs && queue(page.data.configs.configs), lettersSection(page)],
      graphs(page, groupLagGraph(page), readGraph, delayGraph),
      section('Partitions', offsets(page, group)),
      section('Members', members(page, group)),
      section('Recent events', page.part('explanation', events)),
      group.type !== 'classic' && more('Settings', page.part('configs', ({ configs }) =>
        settings(page, configs.filter(c => applies(c.name, group.type)), address(page, 'configs'), 'group', 'settings.'))),
      more('Details', facts(['State', group.state], group.type && ['Type', group.type], group.assignor && ['Assignor', group.assignor], group.epoch !== null && ['Epoch', group.epoch],
        ['Coordinator', link(path('brokers', group.coordinator), `Broker ${group.coordinator}`)])),
    ]),
  ],
}

// Brokers change the offsets of a group only for a user who may read the topic.
const mayCommit = topic => aclsAllow('topics', 'read', topic)

function actions(page, group) {
  const change = operation => changer('groups', 'manage', group.name, { operation })
  const resettable = inputsOf(group).length > 0 ? inputsOf(group).some(mayCommit) : mayCommit()
  return [
    resettable && change('read')('Reset offsets', () => reset(page, group)),
    menu(topicsOf(group).length > 1 && topicsOf(group).some(mayCommit) &&
      change('delete')('Delete offsets', () => deleteOffsets(page, group), { class: 'danger' }),
      change('delete')('Delete group', () => drop(page, group), { class: 'danger' })),
  ]
}

// A broker lists the settings of the retry delay only where they are set, since Apache Kafka lacks them.
const delayDefaults = [
  { name: 'share.retry.backoff.ms', value: '0', doc: 'The retry backoff after the first failed delivery of a record. It needs Millrace brokers.' },
  { name: 'share.retry.backoff.max.ms', value: '60000', doc: 'The maximum retry backoff. It needs Millrace brokers.' },
].map(c => ({ ...c, source: 'default' }))
const withDelay = ({ configs }) => ({ configs: [...configs, ...delayDefaults.filter(d => !configs.some(c => c.name === d.name))] })

const applies = (key, type) => key.startsWith(`${type}.`) || type === 'share' && key.startsWith('errors.')

// queue says what a share group does with a job that fails.
function queue(configs) {
  const entry = name => configs.find(c => c.name === name), number = name => Number(entry(name)?.value)
  const mode = entry('share.release.backoff.mode')?.value?.toLowerCase(), given = (name, otherwise) => entry(name) ? number(name) : otherwise
  const longest = mode === 'fixed' ? 0 : given(mode ? 'share.release.backoff.max.ms' : 'share.retry.backoff.max.ms', 60_000)
  const delay = !mode ? number('share.retry.backoff.ms') : mode === 'off' ? 0 : Math.min(given('share.release.backoff.ms', 2000), longest || Infinity)
  const extended = entry('share.delivery.count.limit')?.source === 'default'
  const limit = number('share.delivery.count.limit'), lock = number('share.record.lock.duration.ms')
  const { value: topic, sensitive } = entry('errors.deadletterqueue.topic.name') ?? {}
  return facts(
    ['Retry delay', delay > 0 ? [span(delay), longest > delay && `, doubling up to ${span(longest)}`] : 'none'],
    limit > 0 && ['Delivery limit', count(limit) + (extended ? ', then retries for up to an hour' : '')], lock > 0 && ['Lock duration', span(lock)],
    ['Dead letters', topic ? link(path('topics', topic), named(topic)) : sensitive ? 'in a topic that you may not see' : 'no topic of its own'])
}

const verdict = finding => finding && notice({ bad: 'bad', good: 'good' }[conditions[finding.condition]] ?? 'warn',
  h('strong', `${finding.condition[0].toUpperCase()}${finding.condition.slice(1)}. `), finding.reason)

// Only the explanation knows whether a single offset of lag is a record.
const why = ({ finding, committedLag, members }, explanation) => [
  finding?.condition === 'reading' && members === 0 ? h('p', h('strong', 'Committed recently. '), finding.reason)
    : verdict(finding?.condition === 'up to date' && committedLag > 0 && explanation?.finding || finding),
  explanation?.findings.map(sentence => notice('warn', sentence)),
]

const waiting = ({ offsets }) => offsets.reduce((all, o) => all + (o.waiting ?? 0), 0)

const totals = (g, explanation) => numbers(
  ['Lag', count(g.committedLag), [g.committedLag === 1 ? 'record' : 'records', withoutCommit(g)].filter(Boolean).join(', ')],
  ...waiting(g) > 0 ? [['Waiting', count(waiting(g)), 'for a retry']] : [],
  ['Oldest unread', g.lag > 0 && explanation?.oldest ? lasted(Date.now() - explanation.oldest) : '–', g.lag > 0 && explanation?.oldest && 'old'],
  ['Reads', rate(g.rate), 'a second'],
  ['Last commit', g.lastCommit ? lasted(Date.now() - g.lastCommit) : 'none', g.lastCommit ? 'ago' : g.watchedSince && `seen since ${clock(g.watchedSince, true)}`],
  ['Members', g.members === 0 ? 'none' : count(g.members), g.members > 0 && g.state.toLowerCase()])

const eventsAtOnce = 6
const uuidRest = /(?<=[\da-f]{8})(-[\da-f]{4}){3}-[\da-f]{12}/g // member ids differ in their first digits

function events({ events, noEvents }) {
  if (events.length === 0) return nothing(noEvents ? `The events of the group are unknown: ${noEvents.replace(/\.$/, '')}.` : 'Nothing has happened since the coordinator loaded the group.')
  const list = some => h('ul', { class: 'events' }, some.map(e => h('li', h('time', time(e.at, 'second')), h('bdi', { title: e.text }, visible(e.text).replace(uuidRest, '…')))))
  return [list(events.slice(0, eventsAtOnce)), events.length > eventsAtOnce && more('Earlier events', list(events.slice(eventsAtOnce)))]
}

const offsets = (page, { type, offsets, memberList }) => [
  offsets.length > 10 && h('div', { class: 'tools' }, finder(page, 'Find a topic or a member')),
  table(page, {
    name: 'Offsets', rows: offsets, key: o => `${o.topic}/${o.partition}`, noun: 'partition', text: o => `${o.topic} ${o.partition} ${o.member ?? ''}`, empty: 'The group has no committed offsets.',
    columns: [
      { title: 'Topic', by: o => o.topic, cell: o => link(path('topics', o.topic), named(o.topic)) },
      { title: 'Partition', number: true, by: o => o.partition, cell: o => o.partition },
      { title: type === 'share' ? 'Start' : 'Committed', number: true, by: o => o.committed, cell: o => o.committed === null ? h('span', { class: 'muted' }, 'never') : link(path('topics', o.topic) + query({ partition: o.partition, from: o.committed }), count(o.committed)) },
      { title: 'End', number: true, minor: true, by: o => o.end, cell: o => count(o.end) },
      ...lagColumns(offsets, o => o.committed === null ? null : o.committedLag),
      ...waiting({ offsets }) > 0 ? [{ title: 'Waiting', number: true, by: o => o.waiting ?? 0, cell: o => count(o.waiting ?? 0) }] : [],
      { title: 'Member', minor: true, by: o => o.member, cell: o => o.member ? named(clientOf(memberList, o.member)) : h('span', { class: 'muted' }, type === 'share' ? '–' : 'none') },
    ],
  }),
]

// clientOf returns the client id of a member, which is shorter than its member id, unless another member has the same one.
function clientOf(members, id) {
  const client = members.find(m => m.id === id)?.client
  return client && members.filter(m => m.client === client).length === 1 ? client : id
}

const members = (page, { memberList }) => table(page, {
  name: 'Members', id: 'members.', rows: memberList, key: m => m.id, noun: 'member', empty: 'The group has no members.',
  columns: [
    { title: 'Client', by: m => m.client, cell: m => [named(m.client), h('div', h('small', { class: 'mono' }, named(m.instance || m.id)))] },
    { title: 'Host', minor: true, whole: true, by: m => m.host, cell: m => named(m.host.replace(/^\//, '')) },
    { title: 'Partitions', number: true, by: m => partitionsOf(m), cell: m => count(partitionsOf(m)) },
    { title: 'Assignment', cell: m => [m.assignment.map(a => h('div', named(a.topic), ' ', ranges([...a.partitions].sort((a, b) => a - b)))), m.standby && h('div', h('small', `standby for ${m.standby.join(', ')}`))] },
  ],
})

const topicsOf = group => [...new Set(group.offsets.map(o => o.topic))]

// inputsOf returns the topics that a reset is about. A streams group writes its internal topics again from its inputs.
const inputsOf = group => topicsOf(group).filter(topic => !group.internal?.includes(topic))

const partitionsOf = m => m.assignment.reduce((all, a) => all + a.partitions.length, 0)

// sinkOf returns the sink whose tasks are the members of a group. A request starts the worker of `millrace up`, so it is sent only if the
// names are those that Connect gives.
async function sinkOf({ name, memberList }) {
  if (memberList.length === 0 || !name.startsWith('connect-') && !memberList.some(m => m.client.startsWith('connector-consumer-'))) return undefined
  const workers = await loadConnectors(AbortSignal.timeout(3000)).catch(() => [])
  return workers.flatMap(({ worker, connectors = [] }) => connectors.map(c => ({ ...c, worker }))).find(c => c.group === name)
}

const busy = (group, sink) => h('p', sink
  ? ['The group belongs to the connector ', link(path('connectors', sink.worker, sink.name), named(sink.name)), '. Stop that first: ']
  : `The group has ${plural(group.memberList.length, 'member')}. Stop them first: `, 'this is only possible for an empty group.')

async function reset(page, group) {
  const title = ['Reset offsets of ', named(group.name)]
  const sink = await sinkOf(group)
  if (group.memberList.length > 0) return dialog({ title, fields: () => busy(group, sink) })
  const topics = inputsOf(group).filter(mayCommit)
  const single = now => now.topic || topics.length <= 1
  const offersChoice = now => {
    const chosen = group.offsets.filter(o => now.topic ? o.topic === now.topic : topics.includes(o.topic))
    return !now.partition && chosen.some(o => o.committed === null) && chosen.some(o => o.committed !== null)
  }
  const done = await dialog({
    title,
    fields: now => [
      topics.length > 0
        ? field('Topic', choice('topic', '', [['', topics.length === 1 ? topics[0] : `all ${topics.length} topics`], ...topics.length === 1 ? [] : topics]))
        : field('Topic', input('topic', '', { required: true }), 'The group has no committed offsets, so enter a topic.'),
      topics.length < inputsOf(group).length && h('p', { class: 'muted' }, 'Topics that you may not read keep their offsets.'),
      single(now) && field('Partition', input('partition', '', { type: 'number', min: 0, placeholder: 'all' })),
      field('Reset to', choice('to', 'earliest', [['earliest', 'Earliest'], ['latest', 'Latest'], ['time', 'Time'], ['offset', 'Offset'], ['shift', 'Shift by']])),
      now.to === 'time' && field('Time', input('time', '', { required: true, placeholder: '2 hours ago' }),
        readTime(now.time ?? '') === null ? 'Such as 2026-02-03 14:05, 14:05 or 2 hours ago' : `That is ${time(readTime(now.time), 'second')}.`),
      now.to === 'offset' && field('Offset', input('offset', '', { type: 'number', min: 0, required: true }), !now.partition && 'The same in all partitions'),
      now.to === 'shift' && field('Records', input('shift', '', { type: 'number', required: true, placeholder: '-100' }), 'A negative number moves back'),
      offersChoice(now) && tick('include', 'Include the partitions without a commit', true),
    ],
    button: 'Preview',
    act: given => previewReset(page, {
      topics: (given.topic ? [given.topic.trim()] : topics).map(topic => ({ topic, partitions: given.partition ? [Number(given.partition)] : undefined })),
      to: given.to,
      committedOnly: offersChoice(given) && !given.include,
      value: given.to === 'time' ? typedTime(given.time) : given.to === 'offset' ? Number(given.offset) : given.to === 'shift' ? Number(given.shift) : undefined,
    }),
  })
  if (!done) return
  say(`Reset the offsets of ${group.name}.`)
  page.load()
}

function typedTime(text) {
  if (readTime(text) === null) throw new Error(`“${text}” is not a time.`)
  return readTime(text)
}

// previewReset shows the new offsets of a reset and applies exactly those. Cancel returns to the form.
async function previewReset(page, wanted) {
  const read = () => preview('POST', address(page, 'reset'), wanted)
  const unshown = [await read()] // the form shows an error in its values
  return await changeDialog({
    wide: true,
    title: ['New offsets of ', named(page.params.group)],
    load: async () => unshown.pop() ?? read(),
    fields: plan => newOffsets(plan, wanted),
    button: ({ offsets }) => offsets.some(o => o.before !== o.after) && 'Reset offsets', danger: true,
    act: now => now.apply({ to: 'offsets', offsets: now.state.offsets.map(({ topic, partition, after }) => ({ topic, partition, offset: after })) }),
  }) ?? false
}

// foundByTime says which offsets a reset to a time has found. A partition without a record since then is reset to its end.
function foundByTime(offsets, since) {
  const ends = offsets.filter(o => o.after === o.end).length
  if (ends === offsets.length) return `No partition has a record since ${since}, so they are the ends of the partitions.`
  return `They are those of the first records since ${since}${ends > 0 ? `, and the end in ${plural(ends, 'partition')} without such a record` : ''}.`
}

function newOffsets({ offsets, leftOut = [] }, wanted) {
  const moved = offsets.filter(o => o.before !== o.after)
  const sum = sign => moved.reduce((all, o) => all + Math.max(0, sign * (o.after - Math.max(o.before ?? 0, o.start))), 0)
  const clamped = offsets.filter(o => o.clamped).length
  const number = (tag, content) => h(tag, { class: 'number' }, content)
  return [
    h('p', `The offsets change in ${plural(moved.length, 'partition')} of ${count(offsets.length)}.`,
      wanted.to === 'time' && ` ${foundByTime(offsets, time(wanted.value))}`),
    leftOut.map(t => notice('warn', `This reset leaves out ${t.partitions.length === 1 ? 'partition' : 'partitions'} ${ranges(t.partitions)} of `,
      named(t.topic), ', where the group has no commit. To reset them too, cancel and choose “Include the partitions without a commit”.')),
    clamped > 0 && notice('warn', `The offset is outside the log in ${plural(clamped, 'partition')}, so its start or end is used.`),
    sum(-1) > 0 && h('p', h('strong', plural(sum(-1), 'record')), ' will be consumed again.'),
    sum(1) > 0 && h('p', h('strong', plural(sum(1), 'record')), ' will be skipped.'),
    moved.length === 0 ? nothing('The group is at these offsets already.') : h('div', { class: 'scroll' }, h('table',
      h('thead', h('tr', h('th', 'Topic'), ['Partition', 'Current', 'New'].map(title => number('th', title)))),
      h('tbody', moved.slice(0, 500).map(o => h('tr', h('td', named(o.topic)),
        [o.partition, o.before === null ? 'none' : count(o.before), count(o.after)].map(cell => number('td', cell))))))),
    moved.length > 500 && h('p', { class: 'muted' }, `and ${plural(moved.length - 500, 'more partition')}`),
  ]
}

// unreadWarnings says which records consumers skip if these offsets are deleted.
export function unreadWarnings(offsets) {
  const sum = offsets.reduce((all, o) => all + (o.committedLag ?? 0) + o.withoutCommit, 0)
  const uncounted = offsets.filter(o => o.end === null).length
  return [
    sum > 0 && `Consumers with auto.offset.reset=latest will skip up to ${plural(sum, 'unread record')}.`,
    uncounted > 0 && `The group may have more unread records in ${plural(uncounted, 'partition')} whose offsets are unavailable.`,
  ].filter(Boolean)
}

const unread = offsets => unreadWarnings(offsets).map(sentence => notice('warn', sentence))

const committedIn = ({ offsets }) => plural(offsets.filter(o => o.committed !== null).length, 'partition')

async function deleteOffsets(page, group) {
  const title = ['Delete offsets of ', named(group.name)]
  const done = await dialog({
    title,
    fields: () => field('Topic', choice('topic', topicsOf(group).find(mayCommit), topicsOf(group).filter(mayCommit)),
      'No member may be subscribed to it.'),
    button: 'Preview',
    act: async ({ topic }) => await changeDialog({
      title,
      load: () => preview('DELETE', address(page, 'offsets') + query({ topic })),
      fields: now => [h('p', `This deletes the committed offsets for ${committedIn(now)} of `, named(topic), '.'), unread(now.offsets)],
      button: 'Delete offsets', danger: true,
    }) ?? false,
  })
  if (!done) return
  say('Deleted the offsets.')
  page.load()
}

async function drop(page, group) {
  const sink = await sinkOf(group)
  const done = await changeDialog({
    title: ['Delete group ', named(group.name)],
    load: () => preview('DELETE', address(page)),
    fields: now => now.memberList.length > 0 ? busy(now, sink) : [
      h('p', `This deletes its committed offsets for ${committedIn(now)}. `,
        'Consumers that join a group with this name again start at their auto.offset.reset.'),
      unread(now.offsets),
    ],
    button: now => now.memberList.length === 0 && 'Delete group', danger: true,
  })
  if (!done) return
  say(`Deleted group ${group.name}.`)
  page.go('/groups')
}
