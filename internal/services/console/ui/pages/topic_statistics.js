// The sizes and keys of a topic's newest records, and the skew between its partitions.

import { get, path, query } from '../api.js'
import { h } from '../dom.js'
import { bytes, count, percent, plural, ranges } from '../format.js'
import { bar, button, link, nothing, notice, numbers, section } from '../parts.js'
import { glimpse } from '../record.js'
import { table } from '../table.js'
import { loadTopic, titled, top } from './topic.js'

export default {
  title: titled('statistics'),
  every: { topic: 5_000 },
  loads: page => ({ topic: loadTopic(page), statistics: signal => get(path('topics', page.params.topic, 'statistics'), signal) }),
  draw: page => [top(page, '/statistics'), page.part('statistics', s => [
    s.problems.map(sentence => notice('warn', sentence)),
    h('div', { class: 'tools' }, h('span', { class: 'muted', role: 'status' }, scope(s)), button('Sample again', () => page.load(), { class: 'quiet' })),
    s.sampled > 0 && [totals(s), section('Sizes before compression', sizes(page, s)), section('Most frequent keys', keys(page, s))],
    s.offsets > 0 && section('Offsets by partition', partitions(page, s)),
  ])],
}

const scope = ({ sampled, offsets }) => offsets === 0 ? 'The topic has no committed records.'
  : sampled === offsets ? `The sample is the whole topic: ${plural(sampled, 'record')}.`
  : `Sizes and keys are those of the newest ${plural(sampled, 'record')}, taken from each partition in proportion to its size.`

const totals = s => numbers(
  ['Distinct keys', count(s.distinctKeys), `in ${plural(s.sampled, 'record')}`],
  ['Without a key', portion(s.withoutKey, s.sampled), plural(s.withoutKey, 'record')],
  ['Tombstones', portion(s.tombstones, s.sampled), plural(s.tombstones, 'record')],
  s.partitions.length > 1 && ['Skew', `${s.skew.toFixed(1)}×`, 'largest partition ÷ mean'])

const sizes = (page, s) => table(page, {
  name: 'Sizes', id: 'sizes.', key: ([part]) => part, empty: 'The records are empty.',
  rows: [['Key', s.keySize], ['Value', s.valueSize], ['Headers', s.headerSize]].filter(([, size]) => size),
  columns: [
    { title: 'Part', whole: true, cell: ([part]) => part },
    ...[['Min', 'min', true], ['Median', 'median'], ['Mean', 'mean', true], ['99th percentile', 'p99'], ['Max', 'max']]
      .map(([title, name, minor]) => ({ title, number: true, minor, cell: ([, size]) => bytes(size[name]) })),
  ],
})

const search = (page, values) => path('topics', page.params.topic) + query(values)

const keys = (page, { topKeys, sampled }) => topKeys[0]?.records === 1 ? nothing('No key occurs twice in the sample.') : table(page, {
  name: 'Keys', id: 'keys.', rows: topKeys, key: k => topKeys.indexOf(k), empty: 'No record of the sample has a key.',
  columns: [
    { title: 'Key', cell: ({ key }) => h('span', { class: 'mono' },
      key.truncated || key.text === '' ? glimpse(key) : link(search(page, { exactKey: key.text }), glimpse(key))) },
    { title: 'Partitions', minor: true, cell: k => ranges(k.partitions) },
    { title: 'Records', number: true, cell: k => count(k.records) },
    { title: 'Share', number: true, cell: k => share(k.records, sampled, sampled) },
  ],
})

function partitions(page, { partitions, offsets }) {
  const largest = partitions.reduce((max, p) => Math.max(max, p.offsets), 0)
  return table(page, {
    name: 'Partitions', rows: partitions, key: p => p.partition, noun: 'partition',
    columns: [
      { title: 'Partition', whole: true, by: p => p.partition, cell: p => link(search(page, { partition: p.partition }), p.partition) },
      { title: 'Offsets', number: true, by: p => p.offsets, cell: p => count(p.offsets) },
      { title: 'Share', number: true, cell: p => share(p.offsets, offsets, largest) },
    ],
  })
}

const portion = (part, all) => part > 0 && part < all / 100 ? '<1%' : percent(part, all)

// share shows a part as a percentage of all, and as a bar whose whole length stands for full.
const share = (part, all, full) => [portion(part, all), ' ', bar(part, full, `${count(part)} of ${count(all)}`, false)]
