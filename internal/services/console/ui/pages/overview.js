// The state of the cluster: its totals, what needs attention, the last hour, and the brokers.

import { get, path } from '../api.js'
import { bytesIn, graphs, groupLagGraph, loadHistory, units } from '../chart.js'
import { load } from '../cluster.js'
import { h } from '../dom.js'
import { connectorName, findings } from '../findings.js'
import { firstSteps } from '../first_steps.js'
import { bytes, count, percent, rate } from '../format.js'
import { facts, heading, link, numbers, section } from '../parts.js'
import { may } from '../session.js'
import { brokerTable, used } from './brokers.js'
import { loadConnectors } from './connectors.js'
import { withoutCommit } from './groups.js'

export default {
  title: 'Overview',
  every: { findings: 2_000, connectors: 3_000, groups: 1_000, cluster: 3_000, history: 3_000 },
  loads: page => {
    let requested // a load of all parts shares one request for the findings
    const findings = signal => requested ??= get('/findings', signal)
    return {
      cluster: load,
      findings,
      // A request starts the worker of `millrace up`, so none is sent unless a connector has a finding.
      connectors: async signal => (page.data.findings ?? await findings(signal)).findings.some(connectorName) ? loadConnectors(signal) : [],
      groups: signal => get('/groups?attention=true', signal),
      ...may('cluster', 'view') && { history: loadHistory(page, '') },
    }
  },
  draw: page => [
    heading('Overview', may('cluster', 'view') && link('/checklist', 'Production checklist')),
    page.data.cluster && page.data.cluster.topics === page.data.cluster.internalTopics && firstSteps(page),
    totals(Object.fromEntries(Object.entries(page.data).filter(([name]) => !page.failed[name]))), // an old total would pass for a current one
    section('Needs attention', attention(page)),
    may('cluster', 'view') && graphs(page, { title: 'Records', unit: units.rate, lines: [['records', 'in'], ['read', 'out']] }, bytesIn, groupLagGraph(page)),
    page.data.cluster && [section('Brokers', brokerTable(page, page.data.cluster.brokers)), about(page.data)],
  ],
}

function totals({ cluster, groups, history }) {
  const brokers = cluster?.brokers ?? [], online = brokers.filter(b => b.online), fullest = Math.max(...brokers.map(b => used(b) ?? -1))
  return numbers(
    ...may('cluster', 'view') ? [['Records in', rate(history?.recent.records), 'a second'], ['Records out', rate(history?.recent.read), 'a second']] : [],
    ['Lag', count(groups?.committedLag), groups && link('/groups?sort=-lag', ['of all groups', withoutCommit(groups)].filter(Boolean).join(', '))],
    ['Brokers', cluster ? `${online.length} of ${brokers.length}` : '–', 'online', online.length < brokers.length && 'bad'],
    ['Disk', fullest >= 0 ? percent(fullest, 1) : '–', fullest >= 0 && (brokers.length > 1 ? 'of the fullest' : 'used'), fullest > 0.9 && 'bad'])
}

const about = ({ cluster, groups }) => section('Cluster', facts(
  ['Topics', [link('/topics', count(cluster.topics - cluster.internalTopics)),
    cluster.internalTopics > 0 && h('small', ` and ${count(cluster.internalTopics)} internal`)]],
  ['Partitions', count(cluster.partitions)],
  groups && ['Groups', link('/groups', count(groups.total))],
  ['Size of all replicas', bytes(cluster.brokers.some(b => b.size === null) ? null : cluster.brokers.reduce((sum, b) => sum + b.size, 0))],
  ['Controller', cluster.controller === null ? 'unknown' : cluster.brokers.some(b => b.controller) ? link(path('brokers', cluster.controller), `Broker ${cluster.controller}`) : `Node ${cluster.controller}`],
  cluster.version && ['Kafka protocol', cluster.version],
  ['Id', h('span', { class: 'mono' }, cluster.id)]))

// attention lists the requests that failed, equal failures once, and then the findings. Old findings would hide that they are unknown now.
function attention(page) {
  const failed = ['findings', 'cluster'].filter(name => page.failed[name])
  return [
    failed.filter((name, i) => !failed.slice(0, i).some(other => equal(page.failed[other], page.failed[name]))).map(name => page.part(name, () => null)),
    !page.failed.findings && page.part('findings', answer => findings(page, answer)),
  ]
}

// equal reports whether two failures are one for a person. While no broker can be reached, each names the one that was tried last.
const equal = (a, b) => a.message === b.message || a.code === 'CLUSTER_UNREACHABLE' && b.code === a.code
