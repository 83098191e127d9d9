// One record: its line in a list, and its details.

import { get, path, query, url } from './api.js'
import { dialog } from './dialog.js'
import { h } from './dom.js'
import { bytes, cut, plural, time, visible } from './format.js'
import { colored, marked, pretty } from './json.js'
import { button, changer, copier, facts, link, named, problem } from './parts.js'
import { produce } from './produce.js'
import { resendRecords } from './transfer.js'

// placeOf is the address of a record, in the pages and in the API.
export const placeOf = (topic, r) => path('topics', topic, 'records', r.partition, r.offset)

const beforeMost = 32 // characters before a hit, so that it stays in a narrow column

const oneLine = text => visible(text.replace(/\r?\n/g, '↵').replaceAll('\t', ' '))

// glimpse is the beginning of a key or a value, or the part around its first hit.
export function glimpse(d) {
  if (d === null || d.text === '') return h('i', { class: 'muted' }, d === null ? 'null' : 'empty')
  if (!d.excerpt) return h('bdi', marked(cut(d.text, 400), marksOf(d), 0, oneLine))
  const { before, hit, after } = d.excerpt
  return h('bdi', oneLine(before.length > beforeMost ? `…${before.slice(-beforeMost)}` : before), h('mark', oneLine(hit)), oneLine(after))
}

// marksOf returns the hits and the bytes that are not UTF-8, as [start, end, class] in the order of the text.
const marksOf = d => [...d.hits ?? [], ...(d.broken ?? []).slice(0, 2000).map(range => [...range, 'broken'])].sort((a, b) => a[0] - b[0])

// details shows all of a record. filters are those of the search that found it.
export function details(page, r, filters = {}) {
  const topic = page.params.topic, place = placeOf(topic, r), isolation = query({ isolation: page.query.get('isolation') })
  return h('div', { class: 'details' },
    h('div', { class: 'heading' },
      facts(['Partition', r.partition], ['Offset', r.offset], ['Size', bytes(r.size)], [r.timestampType === 'LogAppendTime' ? 'Log append time' : 'Create time', time(r.timestamp)]),
      h('div', { class: 'actions' },
        isCut(r) && button('Load the full record', () => whole(page, r, place + query(filters)), { class: 'main' }),
        page.params.offset === undefined && link(place + isolation, 'Link to this record'),
        changer('topics', 'write')('Resend', () => resendRecords(page, { records: [r], alone: true })),
        changer('topics', 'write', topic)('Produce a copy', () => copy(page, r, place)))),
    datum('Key', r.key, place, isolation, 'The record has no key.'),
    datum('Value', r.value, place, isolation, 'The value is null: a tombstone, which deletes the key from a compacted topic.'),
    r.headers.length > 0 && [h('h3', 'Headers'), h('table', { class: 'narrow' }, h('tbody', r.headers.map(x =>
      h('tr', h('th', { scope: 'row', class: 'mono' }, named(x.key)),
        h('td', { class: 'mono' }, x.value === null ? h('i', 'null') : h('bdi', marked(x.value.text, marksOf(x.value), 0, visible)),
          x.value?.truncated && h('small', { class: 'warn' }, ' truncated'))))))],
    r.headersOmitted > 0 && h('p', { class: 'warn' }, `${plural(r.headersOmitted, 'more header')} not shown.`))
}

const isCut = r => r.key?.truncated || r.value?.truncated || r.headersOmitted > 0 || r.headers.some(x => x.value?.truncated)

// The formats with JSON as text. kafka is that of internal topics.
export const structured = new Set(['json', 'avro', 'protobuf', 'connect', 'kafka'])

const datum = (what, d, place, isolation, none) => [
  h('div', { class: 'tools' }, h('h3', what), d && [
    h('small', d.format === 'broken' ? 'text with bytes that are not UTF-8' : d.format === 'connect' ? 'the payload of JSON with a schema' : d.format,
      d.message && ` ${d.message}`, `, ${bytes(d.bytes)}`), d.truncated && h('small', { class: 'warn' }, 'truncated'),
    d.schema !== null && button(`Schema ${d.schema}`, () => schema(d.schema, `${place}/schemas/${d.schema}${isolation}`), { class: 'quiet' }),
    copier(() => d.text),
    h('a', {
      href: url(`${place}/${what.toLowerCase()}${isolation}`), download: true, 'aria-label': `Download the bytes of the ${what.toLowerCase()}`,
    }, 'Download')]),
  d?.problem && h('p', { class: 'warn' }, d.problem),
  d ? h('pre', { class: 'value', tabindex: 0 }, formatted(d)) : h('p', { class: 'muted' }, none),
]

// formatted returns the text of a key or a value. It is computed once, as the text can have megabytes.
export function formatted(d) {
  if (texts.has(d)) return texts.get(d)
  const json = structured.has(d.format), marks = marksOf(d)
  texts.set(d, d.text.length <= 4 * blockSize ? json ? colored(d.text, marks) : marked(d.text, marks, 0, escaped)
    : json ? blocks(pretty(d.text), []) : blocks(d.text, marks))
  return texts.get(d)
}

// escaped shows the ESC of a colour code, for which fonts have no glyph.
const escaped = text => text.replaceAll('\x1b', visible('\x1b'))

const blockSize = 32_768

// blocks splits a long text, at the ends of lines where it has some. The browser lays out only the blocks that are in view.
function blocks(text, marks) {
  const all = []
  for (let start = 0, end; start < text.length; start = end) {
    const part = text.slice(start, start + blockSize)
    end = start + (part.length < blockSize ? part.length : part.lastIndexOf('\n') + 1 || part.replace(/[\ud800-\udbff]$/, '').length)
    all.push(h('div', { class: 'block' }, marked(text.slice(start, end), marks, start, escaped)))
  }
  return all
}

const texts = new WeakMap()

const failed = e => dialog({ title: 'The record cannot be loaded', fields: () => problem(e) })

async function whole(page, r, address) {
  try {
    Object.assign(r, { headersOmitted: 0 }, await get(address, page.signal))
    page.draw()
  } catch (e) {
    failed(e)
  }
}

// exact returns the format in which a key or a value can be edited and written again, if it is not the one that is shown.
function exact(d) {
  if (d?.format === 'connect') return 'json'
  const mixedLineEnds = d?.text.includes('\r') && /\r(?!\n)|(?<!\r)\n/.test(d.text) // a text area has one kind
  return d?.format === 'broken' || mixedLineEnds || !d?.schema && ['avro', 'protobuf'].includes(d?.format) ? 'base64' : ''
}

// copy opens the form with the whole record.
async function copy(page, r, place) {
  const how = { decode: exact(r.value) || page.query.get('decode'), decodeKey: exact(r.key) || 'auto', isolation: page.query.get('isolation') }
  const like = await get(place + query(how), page.signal).catch(e => void failed(e))
  if (like) Object.assign(like, { uncommitted: r.uncommitted, isolation: how.isolation }) // only a search reports the first
  if (like && await produce(page.params.topic, page.data.topic, like) && !page.query.has('live')) page.load('records')
}

async function schema(number, address) {
  const found = await get(address).catch(failure => ({ failure }))
  dialog({
    title: `Schema ${number}`, wide: true,
    fields: () => found.failure ? problem(found.failure) : [
      h('p', found.versions.map((v, i) => [i > 0 && ', ', link(path('schemas', v.subject) + query({ version: v.version }), named(v.subject), ` version ${v.version}`)])),
      h('pre', { class: 'value', tabindex: 0 }, found.schemaType === 'PROTOBUF' ? found.schema : colored(found.schema)),
    ],
  })
}
