// Exports and resends. The console does the work from the stored bytes, and the page asks how far it is.

import { get, path, post, query, url } from './api.js'
import { choice, dialog, field, input, tick } from './dialog.js'
import { h } from './dom.js'
import { count, plural } from './format.js'
import { bar, button, named, notice, problem, say } from './parts.js'
import { wanted } from './record_search.js'

const ended = t => t.state !== 'ready' && t.state !== 'running'

const stop = t => post(path('transfers', t.id, 'stop'))

// follow asks for a transfer until it has ended, and returns the last answer.
async function follow(t, seen = () => {}) {
  for (let pause = 50; !ended(t); pause = Math.min(2 * pause, 500)) {
    await new Promise(resolve => setTimeout(resolve, pause))
    t = await get(path('transfers', t.id)).catch(error => ({ ...t, state: 'failed', error }))
    seen(t)
  }
  return t
}

// remarks shows what a transfer lacks, and its notes.
export const remarks = t => [
  t.error && problem(t.error),
  t.state === 'stopped' && notice('warn', 'It was stopped before it finished.'),
  t.problems?.map(text => notice('warn', text)),
  t.notes?.map(text => h('p', { class: 'muted' }, text)),
]

// watch shows the progress of a transfer. outcome says in a sentence what it has written. With act, a transfer that has ended is a
// preview, and the dialog has the button that label returns.
export async function watch(title, t, outcome, { label, act } = {}) {
  let redraw, open = true
  const following = follow(t, now => { t = now; if (open) redraw?.() })
  const result = await dialog({
    title,
    fields: (_, draw) => {
      redraw = draw
      return [
        h('p', { role: 'status' }, ended(t) ? outcome(t) : `Read ${count(t.read)} of ${plural(t.total, 'record')}; ${count(t.matched)} selected.`),
        !ended(t) && h('div', { class: 'tools' }, bar(t.read, t.total || 1, 'Progress', false),
          button('Stop', () => stop(t), { class: 'quiet' }), !act && h('small', 'It continues if you close this dialog.')),
        remarks(t),
      ]
    },
    button: () => act && t.state === 'done' && t.written > 0 && label(t), act,
  })
  open = false
  if (!ended(t) && act) stop(t)
  else if (!ended(t)) following.then(last => report(title, last, outcome))
  return result
}

// report says how a transfer has ended that no dialog shows.
const report = (title, t, outcome) => t.state === 'done' && !t.problems && !t.notes ? say(outcome(t))
  : dialog({ title, fields: () => [h('p', outcome(t)), remarks(t)] })

const placesOf = records => records.map(r => `${r.partition}/${r.offset}`)

// start begins an operation on chosen records, or without them on all that the search of the page finds.
function start(page, operation, records, body, isolation) {
  const { decode, valueSchema } = wanted(page)
  const search = records ? { decode, valueSchema, isolation } : { ...wanted(page), isolation, from: page.query.get('from') }
  return post(path('topics', page.params.topic, operation) + query(search), { ...body, records: records && placesOf(records) })
}

async function startExport(page, format, records) {
  const isolation = format === 'json' ? '' : wanted(page).isolation // JSON lines can be imported, which would commit aborted records
  return fetchFile(await start(page, 'export', records, { format }, isolation))
}

// fetchFile has the browser download the file of an export, which starts it.
function fetchFile(t) {
  Object.assign(document.createElement('a'), { href: url(path('transfers', t.id, 'file')), download: '' }).click()
  return t
}

const exported = t => t.state === 'done' ? `Exported ${plural(t.written, 'record')}.` : 'The file is not complete.'

// save downloads some records as JSON lines.
export async function save(page, records) {
  const t = await startExport(page, 'json', records).then(follow, error => ({ state: 'failed', error }))
  report('Download', t, exported)
}

// exportView downloads all rows of a view as CSV.
export async function exportView(name, address) {
  const t = await post(address).then(fetchFile).then(follow, error => ({ state: 'failed', error }))
  report(['Download ', named(name)], t, last => last.state === 'done' ? `Exported ${plural(last.written, 'row')}.` : 'The file is not complete.')
}

// which offers the records of the list, and all that the search finds.
const which = (page, { records, more }) => field('Records', choice('which', 'all', [
  ['all', page.query.size > 0 ? 'All that this search finds' : 'All of the topic'],
  ...more ? [['listed', `The ${plural(records.length, 'record')} in the list`]] : [],
]))

export async function exportRecords(page, found) {
  const title = ['Export from ', named(page.params.topic)]
  const t = await dialog({
    title,
    fields: now => [
      which(page, found),
      field('Format', choice('format', 'json', [['json', 'JSON lines'], ['csv', 'CSV']]), now.format === 'csv'
        ? 'Decoded, for a spreadsheet. A cell that it would run or rewrite gets an apostrophe in front.'
        : 'Only committed records, with every byte. millrace produce --input json can import the file.'),
    ],
    button: 'Export',
    act: given => startExport(page, given.format, given.which === 'listed' ? found.records : undefined),
  })
  if (t) await watch(title, t, exported)
}

// resendRecords counts the records first. found is the result of a search; one record is { records: [it], alone: true }.
export async function resendRecords(page, found) {
  const title = ['Resend from ', named(page.params.topic)]
  const sending = await dialog({
    title,
    fields: () => [
      found.alone ? h('p', `Record ${placesOf(found.records)}, with the bytes of its key, value and headers.`) : which(page, found),
      field('To the topic', input('to', '', { required: true, autofocus: true, spellcheck: 'false' }),
        'A record keeps its partition number if both topics have the same partition count. Otherwise it is partitioned by key.'),
      tick('keepTime', 'Keep the timestamps; retention then counts from them'),
    ],
    button: 'Preview',
    act: async given => {
      const records = found.alone || given.which === 'listed' ? found.records : undefined
      const send = body => start(page, 'resend', records, { to: given.to.trim(), keepTime: Boolean(given.keepTime), ...body })
      const trial = await send({ dryRun: true })
      return await watch(title, trial, t => `This would write ${plural(t.written, 'record')} to ${given.to}.`,
        { label: t => `Send ${plural(t.written, 'record')}`, act: async () => ({ t: await send({ preview: trial.id }), to: given.to }) }) ?? false
    },
  })
  if (sending) await watch(title, sending.t, t => `Sent ${plural(t.written, 'record')} to ${sending.to}.`)
}
