// All brokers, with their replicas and disks.

import { path } from '../api.js'
import { load } from '../cluster.js'
import { h } from '../dom.js'
import { bytes, count, percent } from '../format.js'
import { bar, heading, link, named, state } from '../parts.js'
import { table } from '../table.js'

export default {
  title: 'Brokers',
  every: 5_000,
  loads: () => ({ cluster: load }),
  draw: page => [heading('Brokers'), page.part('cluster', cluster => brokerTable(page, cluster.brokers))],
}

const sum = (dirs, of) => dirs.length > 0 && dirs.every(d => d[of] !== null) ? dirs.reduce((all, d) => all + d[of], 0) : null

export const brokerTable = (page, brokers) => table(page, {
  name: 'Brokers', id: 'brokers.', rows: brokers, key: b => b.id, empty: 'The cluster has no brokers.',
  columns: [
    { title: 'Broker', whole: true, by: b => b.id, cell: b => [link(path('brokers', b.id), b.id), b.controller && h('span', { class: 'muted' }, ' controller')] },
    { title: 'State', whole: true, by: b => Number(b.online), cell: brokerState },
    { title: 'Address', by: b => b.host, minor: true, cell: b => b.host ? named(`${b.host}:${b.port}`) : '–' },
    brokers.some(b => b.rack) && { title: 'Rack', minor: true, by: b => b.rack, cell: b => b.rack ? named(b.rack) : '–' },
    { title: 'Leaders', number: true, minor: true, by: b => b.leaders, cell: b => count(b.leaders) },
    { title: 'Replicas', number: true, by: b => b.replicas, cell: b => count(b.replicas) },
    { title: 'Out of sync', number: true, by: b => b.replicas - b.inSync, cell: b => h('span', { class: b.replicas > b.inSync ? 'warn' : 'muted' }, count(b.replicas - b.inSync)) },
    { title: 'Written', number: true, minor: true, by: b => b.rate, cell: b => b.rate === null ? '–' : `${bytes(Math.round(b.rate))}/s` },
    { title: 'Size', number: true, minor: true, by: b => b.size, cell: b => bytes(b.size) },
    { title: 'Disk used', number: true, minor: true, by: b => used(b), cell: disk },
  ].filter(Boolean),
})

export const brokerState = ({ online, activity }) => online ? state(activity ?? 'online', activity ? 'busy' : 'good')
  : state(activity ? `offline, ${activity}` : 'offline', 'bad')

// used returns the used share of the disks. Two directories on one disk count it twice, which does not change the share much.
export const used = b => sum(b.dirs, 'total') > 0 ? 1 - sum(b.dirs, 'usable') / sum(b.dirs, 'total') : null

function disk(b) {
  const share = used(b)
  if (share === null) return '–'
  return [bar(share, 1, `${percent(share, 1)} of the disk is used`), ` ${percent(share, 1)}`]
}
