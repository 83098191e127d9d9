// Shows the record on which a sink has failed, and skips it. address is that of the connector in the API.

import { get, post } from './api.js'
import { dialog } from './dialog.js'
import { h } from './dom.js'
import { facts, link, named, problem, say } from './parts.js'
import { formatted, glimpse, placeOf } from './record.js'
import { may } from './session.js'

export const failedOnRecord = task => task.trace?.includes('Tolerance exceeded in error handler at topic ')

// failedRecord returns the position of the record on which a task has failed. Only the first mention counts, since the cause may quote a record.
function failedRecord(task) {
  const rest = task.trace?.split('Tolerance exceeded in error handler')[1] ?? ''
  const [, topic, partition, offset] = /^ at topic ([\w.-]+), partition (\d+), offset (\d+): /.exec(rest) ?? []
  return topic && { topic, partition, offset }
}

// failedRecordLinks links the records on which the tasks of a connector have failed, if the user may read them.
// A record fails each task to which its partition moves, and gets one link.
export const failedRecordLinks = ({ tasks }) => [...new Map(tasks.map(failedRecord).filter(Boolean).map(at => [placeOf(at.topic, at), at])).values()]
  .filter(at => may('topics', 'read', at.topic))
  .map(at => link(placeOf(at.topic, at), `Open record ${at.partition}/${at.offset} of `, named(at.topic)))

const content = r => [
  h('h3', 'Key'), h('p', { class: 'mono' }, glimpse(r.key)),
  h('h3', 'Value'), h('pre', { class: 'value', tabindex: 0 }, r.value ? formatted(r.value) : 'null'),
]

export async function skipRecord(page, address, queue) {
  const title = 'Skip the failed record'
  let at
  try {
    at = (await get(`${address}/skip`, page.signal)).records[0]
  } catch (e) {
    return dialog({ title, fields: () => problem(e) })
  }
  if (!at) return dialog({ title, fields: () => h('p', 'No task is stopped at a record now. A task may be restarting; try again in a moment.') })
  const shown = await get(`${placeOf(at.topic, at)}?isolation=read_uncommitted`, page.signal) // the sink may read such records
    .then(r => () => content(r), e => () => problem(e))
  const done = await dialog({
    title, wide: true, danger: true, button: 'Skip this record',
    fields: () => [
      facts(['Topic', named(at.topic)], ['Partition', at.partition], ['Offset', at.offset]),
      shown(),
      h('p', 'The task restarts without this one record. ', queue ? ['It goes to the dead-letter queue ', named(queue), '.'] : 'The sink has no dead-letter queue.'),
    ],
    act: () => post(`${address}/skip`, at),
  })
  if (!done) return
  say('Skipping the record.')
  page.load()
}
