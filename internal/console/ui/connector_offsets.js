// The offsets of a connector, and the way back for the dead letters of a sink. address is that of the connector in the API.

import { patch, post, remove } from './api.js'
import { area, dialog, field, input } from './dialog.js'
import { h } from './dom.js'
import { plural, visible } from './format.js'
import { button, named, nothing, notice, say } from './parts.js'
import { table } from './table.js'

const mono = text => h('span', { class: 'mono' }, visible(text))

export function offsetsSection(page, address) {
  const any = page.data.offsets?.offsets.length > 0
  return h('section', h('div', { class: 'tools' }, h('h2', 'Offsets'), any && button('Reset all', () => reset(page, address), { class: 'quiet' })),
    [404, 405].includes(page.failed.offsets?.status) ? nothing('This worker does not show offsets.') : page.part('offsets', ({ offsets }) => table(page, {
      name: 'Offsets', id: 'offsets.', rows: offsets, key: o => o.partition, noun: 'partition', empty: 'The connector has stored no offsets.',
      columns: [
        { title: 'Partition', by: o => o.partition, cell: o => mono(o.partition) },
        { title: 'Offset', cell: o => mono(o.offset) },
        { title: '', number: true, cell: o => button('Change', () => move(page, address, o.partition), { class: 'quiet' }) },
      ],
    })))
}

// change opens a dialog that changes offsets. A connector stores its last offsets when it stops, so they are loaded again first.
async function change(page, options, message) {
  await page.load('connector', 'offsets')
  if (page.data.connector.state !== 'stopped') {
    return dialog({ title: options.title, fields: () => h('p', 'Stop the connector first: offsets can be changed only while it is stopped.') })
  }
  if (!await dialog({ danger: true, ...options })) return
  say(message)
  page.load()
}

const reset = (page, address) => change(page, {
  title: ['Reset the offsets of ', named(page.params.connector)],
  fields: () => h('p', 'When it is resumed, it starts as a new connector does, so it may copy records again, or skip some.'),
  button: 'Reset offsets', type: page.params.connector, act: () => remove(`${address}/offsets`),
}, 'Deleted the offsets.')

// skipped counts the records between two offsets of a sink. The offsets of a source have no common format.
function skipped(before, after) {
  const [from, to] = [before, after].map(text => Number(/"kafka_offset"\s*:\s*"?(\d+)/.exec(text)?.[1]))
  return to > from && notice('warn', `This skips up to ${plural(to - from, 'unread record')}.`)
}

const move = (page, address, of) => change(page, {
  title: ['Change an offset of ', named(page.params.connector)],
  fields: now => [
    h('p', mono(of)),
    field('Offset', area('offset', page.data.offsets.offsets.find(o => o.partition === of)?.offset, { rows: 3, required: true }),
      'JSON; null deletes the offset. The connector may then copy records again, or skip some.'),
    skipped(page.data.offsets.offsets.find(o => o.partition === of)?.offset, now.offset),
  ],
  button: 'Change offset', act: ({ offset }) => patch(`${address}/offsets`, { of, offset }),
}, 'Changed the offset.')

export async function replay(address, queue) {
  let total = 0, redraw
  const done = await dialog({
    title: 'Replay dead letters',
    fields: (_, draw) => {
      redraw = draw
      return [
        h('p', 'This writes the records of ', named(queue), ' again, except those of earlier replays. Other consumers may get them twice.'),
        field('To the topic', input('topic', '', { placeholder: 'the original topic of each record' })),
        total > 0 && h('p', `Put ${plural(total, 'record')} back so far.`),
      ]
    },
    button: 'Replay',
    act: async ({ topic }, isOpen) => {
      for (let step = { more: true }; step.more; redraw()) {
        if (!isOpen()) throw new Error(`The replay stopped after ${plural(total, 'record')}.`)
        step = await post(`${address}/replay`, { topic, until: step.until })
        for (const n of Object.values(step.topics)) total += n
      }
    },
  })
  if (done) say(`Put ${plural(total, 'record')} back.`)
}
