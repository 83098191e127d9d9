// What needs attention in a cluster. Each function returns lines of [grade, ...content].

import { path } from './api.js'
import { h } from './dom.js'
import { bytes, clock, cut, plural, ranges } from './format.js'
import { link, named, worded } from './parts.js'
import { conditions } from './pages/groups.js'
import { titleOf } from './pages/flows.js'

const atOnce = 5

// problems returns the lines for what has loaded, the worst first.
export function problems({ cluster, groups, connectors, flows }) {
  const all = [
    ...cluster ? [...offline(cluster), ...failedNodes(cluster)] : [],
    ...groups ? troubled(groups.groups) : [],
    ...connectors ? failedConnectors(connectors) : [],
    ...flows ? flows.flows.filter(f => f.problem).map(f => ['bad', 'Mirror ', link(path('flows', f.name), titleOf(f)), ': ', worded(f.problem)]) : [],
    ...cluster ? behind(cluster) : [],
    ...groups ? unread(groups.groups) : [],
  ]
  return [...all.filter(([grade]) => grade === 'bad'), ...all.filter(([grade]) => grade !== 'bad')]
}

// byTopic groups partitions: [topic, partitions].
const byTopic = partitions => [...Map.groupBy(partitions, p => p.topic)]

const few = (all, draw, rest) => [
  h('ul', all.slice(0, atOnce).map(one => h('li', draw(one)))),
  all.length > atOnce && rest(all.length - atOnce),
]

const partitionsOf = ([topic, partitions]) => [link(path('topics', topic, 'partitions'), named(topic)), ` ${ranges(partitions.map(p => p.partition).sort((a, b) => a - b))}`]

const moreTopics = n => link('/topics?internal=yes&sort=-out+of+sync', `and ${plural(n, 'more topic')}`)

function offline({ offline, offlineTotal }) {
  if (offlineTotal === 0) return []
  return [['bad', h('strong', `${plural(offlineTotal, 'offline partition')}`), ': without a leader, clients can neither read nor write them.',
    few(byTopic(offline), partitionsOf, moreTopics)]]
}

function behind({ underReplicated: rest, underReplicatedTotal }) {
  if (underReplicatedTotal === 0) return []
  const missing = [...new Set(rest.flatMap(p => p.replicas.filter(r => !p.isr.includes(r))))].sort((a, b) => a - b)
  return [['warn', h('strong', plural(underReplicatedTotal, 'under-replicated partition')), `: out of sync on ${missing.length === 1 ? 'broker' : 'brokers'} ${ranges(missing)}.`,
    few(byTopic(rest), partitionsOf, moreTopics)]]
}

const failedNodes = ({ brokers, controllersDown }) => [
  ...brokers.flatMap(broker => broker.online ? failedDirs(broker) : [['bad', link(path('brokers', broker.id), `Broker ${broker.id}`), ' ', h('strong', 'is offline'),
    broker.host && [' at ', named(`${broker.host}:${broker.port}`)], broker.lastHeard ? `; it was last heard at ${clock(broker.lastHeard, true)}.` : '.']]),
  ...controllersDown.map(id => ['bad', `Controller ${id} `, h('strong', 'is offline'), '.']),
]

const failedDirs = broker => broker.dirs.flatMap(dir => {
  const where = [link(path('brokers', broker.id), `Broker ${broker.id}`), ': ']
  if (dir.error) return [['bad', ...where, h('strong', 'log directory failed'), `: ${dir.path}: ${dir.error}`]]
  if (dir.total > 0 && dir.usable / dir.total < 0.1) return [['warn', ...where, h('strong', `${bytes(dir.usable)} free`), ` of ${bytes(dir.total)} at ${dir.path}.`]]
  return []
})

const failedConnectors = workers => workers.flatMap(({ worker, connectors }) => (connectors ?? []).filter(c => c.worst === 'failed' || c.cause).map(c => {
  const name = ['Connector ', link(path('connectors', worker, c.name), named(c.name)), ': ']
  if (c.worst !== 'failed') return [c.worst === 'retrying' ? 'bad' : 'warn', ...name, cut(c.cause, 300)]
  const failed = c.tasks.filter(t => t.state === 'failed').length
  return ['bad', ...name,
    h('strong', c.state === 'failed' ? 'failed' : `${failed} of ${plural(c.tasks.length, 'task')} failed`), c.cause && `: ${cut(c.cause, 300)}`]
}))

const groupLink = g => link(path('groups', g.name), named(g.name))

const moreGroups = n => link('/groups?sort=condition', `and ${plural(n, 'more group')}`)

const abandoned = g => g.finding.condition === 'not read' && g.members === 0

function troubled(groups) {
  const order = Object.keys(conditions)
  const all = groups.filter(g => !abandoned(g)).sort((a, b) => order.indexOf(a.finding.condition) - order.indexOf(b.finding.condition) || b.lag - a.lag)
  return [
    ...all.slice(0, atOnce).map(g => [conditions[g.finding.condition] === 'bad' ? 'bad' : 'warn',
      'Group ', groupLink(g), ' ', h('strong', g.finding.condition === 'not read' ? 'leaves records unread' : `is ${g.finding.condition}`), '. ', g.finding.reason]),
    ...all.length > atOnce ? [['warn', moreGroups(all.length - atOnce)]] : [],
  ]
}

function unread(groups) {
  const all = groups.filter(abandoned).sort((a, b) => b.lag - a.lag)
  if (all.length === 0) return []
  return [['warn', h('strong', `${plural(all.length, 'group')} with lag and no members`), few(all, g => [groupLink(g), `: ${plural(g.lag, 'record')}`], moreGroups)]]
}
