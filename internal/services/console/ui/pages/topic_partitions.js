// The traffic and the partitions of a topic.

import { path, query } from '../api.js'
import { bytesIn, graphs, loadHistory, recordsIn } from '../chart.js'
import { h } from '../dom.js'
import { bytes, count } from '../format.js'
import { facts, link, more, section, state } from '../parts.js'
import { table } from '../table.js'
import { loadTopic, titled, top } from './topic.js'

export default {
  title: titled('partitions'),
  every: 5_000,
  loads: page => ({ topic: loadTopic(page), history: loadHistory(page, path('topics', page.params.topic)) }),
  draw: page => [top(page, '/partitions'), page.part('topic', topic => [
    graphs(page, recordsIn, bytesIn),
    section('Partitions', partitions(page, topic)),
    more('Details', facts(topic.id && ['Id', h('span', { class: 'mono' }, topic.id)],
      ['Leader epochs', topic.partitionList.slice(0, 100).map(p => `${p.partition}: ${count(p.epoch)}`).join(', ')])),
  ])],
}

const partitions = (page, { name, partitionList }) => table(page, {
  name: 'Partitions', rows: partitionList, key: p => p.partition, noun: 'partition', empty: 'The topic has no partitions.',
  columns: [
    { title: 'Partition', whole: true, by: p => p.partition, cell: p => link(path('topics', name) + query({ partition: p.partition }), p.partition) },
    { title: 'Leader', whole: true, by: p => p.leader, cell: p => p.leader !== null ? link(path('brokers', p.leader), p.leader) : state('none', 'bad') },
    { title: 'Replicas', cell: p => p.replicas.map((r, i) => [i > 0 && ', ', p.isr.includes(r) ? r : h('span', { class: 'warn' }, `${r} (out of sync)`)]) },
    { title: 'Start', number: true, minor: true, by: p => p.start, cell: p => count(p.start) },
    { title: 'End', number: true, by: p => p.end, cell: p => count(p.end) },
    { title: 'Size', number: true, by: p => p.size, cell: p => bytes(p.size) },
  ],
})
