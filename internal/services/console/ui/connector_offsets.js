// The offsets of a connector, and the way back for the dead letters of a sink. address is that of the connector in the API.

import { get, path, preview } from './api.js'
import { changeDialog } from './change.js'
import { area, field, input } from './dialog.js'
import { h } from './dom.js'
import { plural, visible } from './format.js'
import { button, named, nothing, notice, once, say } from './parts.js'
import { table } from './table.js'

const mono = text => h('span', { class: 'mono' }, visible(text))

export function offsetsSection(page, address) {
  const any = page.data.offsets?.offsets.length > 0
  return h('section', h('div', { class: 'tools' }, h('h2', 'Offsets'),
    any && button('Reset all', once('Reset all', () => reset(page, address)), { class: 'quiet' })),
    [404, 405].includes(page.failed.offsets?.status) ? nothing('This worker does not show offsets.') : page.part('offsets', ({ offsets }) => table(page, {
      name: 'Offsets', id: 'offsets.', rows: offsets, key: o => o.partition, noun: 'partition', empty: 'The connector has stored no offsets.',
      columns: [
        { title: 'Partition', by: o => o.partition, cell: o => mono(o.partition) },
        { title: 'Offset', cell: o => mono(o.offset) },
        { title: '', number: true, cell: o => button('Change', once('Change', () => move(page, address, o.partition)), { class: 'quiet' }) },
      ],
    })))
}

// change opens a dialog that changes offsets.
async function change(page, { fields, button, ...options }, message) {
  const stopped = ({ state }) => state === 'stopped'
  const done = await changeDialog({
    ...options, danger: true, button: now => stopped(now) && button,
    fields: (now, values) => stopped(now) ? fields(now, values)
      : h('p', 'Stop the connector first: offsets can be changed only while it is stopped.'),
  })
  if (!done) return
  say(message)
  page.load()
}

const reset = (page, address) => change(page, {
  title: ['Reset the offsets of ', named(page.params.connector)],
  load: () => preview('DELETE', `${address}/offsets`),
  fields: ({ offsets }) => h('p', `This deletes the offsets of ${plural(offsets.length, 'partition')}. `,
    'When the connector is resumed, it starts as a new one does, so it may copy records again, or skip some.'),
  button: 'Reset offsets', type: page.params.connector,
}, 'Deleted the offsets.')

// skipped counts the records between two offsets of a sink. The offsets of a source have no common format.
function skipped(before, after) {
  const [from, to] = [before, after].map(text => Number(/"kafka_offset"\s*:\s*"?(\d+)/.exec(text)?.[1]))
  return to > from && notice('warn', `This skips up to ${plural(to - from, 'unread record')}.`)
}

const move = (page, address, of) => change(page, {
  title: ['Change an offset of ', named(page.params.connector)],
  load: () => preview('PATCH', `${address}/offsets`),
  fields: ({ offsets }, now) => [
    h('p', mono(of)),
    field('Offset', area('offset', offsets.find(o => o.partition === of)?.offset, { rows: 3, required: true }),
      'JSON; null deletes the offset. The connector may then copy records again, or skip some.'),
    skipped(offsets.find(o => o.partition === of)?.offset, now.offset),
  ],
  button: 'Change offset', act: (now, { offset }) => now.apply({ of, offset }),
}, 'Changed the offset.')

// queueOf returns the dead-letter topic that a connector has now. Its size is unknown to a user who may not see it.
async function queueOf(address) {
  const { state: name, apply } = await preview('POST', `${address}/replay`)
  if (!name) throw new Error('The connector has no dead-letter queue.')
  const unlessForbidden = e => {
    if (e.status !== 403) throw e
    return {}
  }
  const { records = null, partitionList = [] } = await get(path('topics', name)).catch(unlessForbidden)
  const { pending } = await get(`${address}/replay`).catch(unlessForbidden)
  const until = records === null ? undefined : Object.fromEntries(partitionList.map(p => [p.partition, p.end]))
  return { apply, state: { name, records: pending ?? records, until } }
}

export async function replay(page, address) {
  let total = 0, redraw
  const done = await changeDialog({
    title: 'Replay dead letters',
    load: () => queueOf(address),
    fields: ({ name, records }, _, draw) => {
      redraw = draw
      return [
        h('p', `This writes ${records === null ? 'the records' : `up to ${plural(records, 'record')}`} of `, named(name),
          ' again. It leaves out those of earlier replays and of other sinks. Other consumers may get them twice.'),
        field('To the topic', input('topic', '', { placeholder: 'the original topic of each record' })),
        total > 0 && h('p', `Put ${plural(total, 'record')} back so far.`),
      ]
    },
    button: 'Replay',
    act: async ({ apply, state: { until } }, { topic }, isOpen) => {
      for (let step = { more: true, until }; step.more; redraw()) {
        if (!isOpen()) throw new Error(`The replay stopped after ${plural(total, 'record')}.`)
        step = await apply({ topic, until: step.until })
        for (const n of Object.values(step.topics)) total += n
      }
    },
  })
  if (done) say(`Put ${plural(total, 'record')} back.`)
  page.load()
}
