// One broker: its traffic, its log directories and its settings.

import { get, path } from '../api.js'
import { bytesIn, graphs, loadHistory, recordsIn } from '../chart.js'
import { load } from '../cluster.js'
import { bytes, count } from '../format.js'
import { facts, heading, named, nothing, section, state } from '../parts.js'
import { may } from '../session.js'
import { settings } from '../settings.js'
import { table } from '../table.js'
import { brokerState } from './brokers.js'

export default {
  title: page => `Broker ${page.params.broker}`,
  every: { cluster: 5_000, history: 5_000 },
  loads: page => ({
    cluster: load,
    ...may('cluster', 'view') && { history: loadHistory(page, path('brokers', page.params.broker)), configs: signal => get(path('brokers', page.params.broker, 'configs'), signal) },
  }),
  draw: page => [
    heading(`Broker ${page.params.broker}`),
    page.part('cluster', ({ brokers }) => {
      const broker = brokers.find(b => String(b.id) === page.params.broker)
      return broker ? about(page, broker) : nothing('The cluster has no broker with this id.')
    }),
    may('cluster', 'view') && section('Settings', page.part('configs', ({ configs }) => settings(page, configs, path('brokers', page.params.broker, 'configs'), 'broker'))),
  ],
}

const about = (page, b) => [
  facts(['State', brokerState(b)], b.host && ['Address', named(`${b.host}:${b.port}`)], b.rack && ['Rack', named(b.rack)],
    ['Controller', b.controller === null ? 'unknown' : b.controller ? 'yes' : 'no'],
    ['Leaders', count(b.leaders)], ['Replicas', count(b.replicas)], ['In sync', count(b.inSync)], ['Size', bytes(b.size)]),
  may('cluster', 'view') && graphs(page, { ...recordsIn, title: 'Records in, as leader' }, { ...bytesIn, title: 'Bytes written, all replicas' }),
  section('Log directories', table(page, {
    name: 'Log directories', id: 'dirs.', rows: b.dirs, key: d => d.path,
    empty: b.dirsHidden ? 'Your user may not see them: that needs Describe on the cluster.' : 'The broker did not return its log directories.',
    columns: [
      { title: 'Path', by: d => d.path, cell: d => named(d.path) },
      { title: 'State', cell: d => d.error ? state(d.error, 'bad') : state('online', 'good') },
      { title: 'Size', number: true, by: d => d.size, cell: d => bytes(d.size) },
      { title: 'Free', number: true, by: d => d.usable, cell: d => bytes(d.usable) },
      { title: 'Disk size', number: true, minor: true, by: d => d.total, cell: d => bytes(d.total) },
    ],
  })),
]
