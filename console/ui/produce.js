// The form that produces a record.

import { get, path, post } from './api.js'
import { known } from './cluster.js'
import { area, choice, dialog, field, input, row, tick } from './dialog.js'
import { h } from './dom.js'
import { cut, visible } from './format.js'
import { pretty } from './json.js'
import { named, say } from './parts.js'

const formats = ['text', 'json', 'hex', 'base64', 'int16', 'int32', 'int64', 'float32', 'float64']

// produce opens the form. like is a record to copy, if there is one. The console takes what is not edited from its stored bytes.
export async function produce(name, topic, like) {
  const { registry } = await known().catch(() => ({}))
  const [key, value] = await Promise.all(['key', 'value'].map(what => registry && latest(name, what)))
  const schemas = { key, value } // the latest versions of the topic's subjects
  const half = (what, now, like) => {
    const title = what === 'key' ? 'Key' : 'Value', schema = schemas[what], usual = !like && schema ? 'schema' : first(like), format = now[`${what}Format`] ?? usual
    const text = like ? textOf(like) : pretty(schema?.example ?? '')
    return [
      row(
        field(`${title} as`, choice(`${what}Format`, usual, [...formats, ...registry || like?.schema ? [['schema', 'JSON with a schema']] : []])),
        format === 'schema' && field('Schema id', input(`${what}Schema`, like?.schema ?? schema?.id ?? '', { type: 'number', min: 1, required: true }),
          schema && `${schema.id} is the latest of ${schema.subject}, version ${schema.version}`)),
      like?.text.includes('[hidden]') && h('p', { class: 'warn' }, `The ${what} has masked fields. It can be copied only with other text in their place.`),
      schema && format !== 'schema' && h('p', { class: 'warn' }, `The topic has the schema ${schema.subject}. Consumers that use it cannot read a ${what} written without it.`),
      field(title, area(what, text, { rows: what === 'key' && !text.includes('\n') ? 1 : 8, autofocus: what === 'value' && !like }),
        !like && schema?.example && 'An example for the latest schema'),
    ]
  }
  return dialog({
    wide: true,
    title: ['Produce to ', named(name)],
    fields: now => [
      tick('noKey', 'No key', like ? !like.key : !key),
      !now.noKey && half('key', now, like?.key),
      tick('noValue', 'No value (a tombstone, which deletes the key from a compacted topic)', like && !like.value),
      !now.noValue && half('value', now, like?.value),
      like?.headers.map((x, i) => tick(`header${i}`, ['Header ', h('code', visible(cut(`${x.key}=${x.value?.text ?? 'null'}`, 100)))], true)),
      field(like?.headers.length > 0 ? 'More headers' : 'Headers', area('headers', '', { rows: 2, placeholder: 'trace=1234' }), 'One name=value per line'),
      field('Partition', choice('partition', '', [['', 'chosen by the key'], ...(topic?.partitionList ?? []).map(p => [p.partition, p.partition])]),
        !now.partition && !now.noKey && (like?.key ? `An unchanged key stays in partition ${like.partition}.`
          : 'The key is hashed as by Java clients. librdkafka’s default differs.')),
      now.noValue && topic?.partitions > 1 && h('p', { class: 'warn' },
        'A tombstone deletes its key only in its own partition. ', h('code', 'millrace topic erase'), ' finds a key in all partitions.'),
      like?.uncommitted && h('p', { class: 'warn' }, 'The original is not committed, but the copy will be.'),
    ],
    button: 'Produce',
    act: async given => {
      const copy = like && {
        partition: like.partition, offset: like.offset, key: !given.noKey && unedited('key', like.key, given),
        value: !given.noValue && unedited('value', like.value, given), headers: [...like.headers.keys()].filter(i => given[`header${i}`]),
      }
      const { partition, offset } = await post(path('topics', name, 'records'), {
        partition: given.partition ? Number(given.partition) : null, headers: headers(given.headers),
        copy, ...!given.noKey && !copy?.key && encoded('key', like?.key, given), ...!given.noValue && !copy?.value && encoded('value', like?.value, given),
      })
      say(`Produced record ${partition}/${offset}.`)
    },
  })
}

// latest returns the latest version of the subject for a topic's keys or values, with an example where the console can make one.
async function latest(topic, what) {
  const schema = await get(path('subjects', `${topic}-${what}`)).then(s => s.latest, () => null)
  return schema && { ...schema, ...await get(path('subjects', schema.subject, 'versions', schema.version, 'example')).catch(() => ({})) }
}

const textOf = d => d.schema ? pretty(d.text) : d.text

// A text area makes each line end a line feed.
const typed = text => text.replace(/\r\n?/g, '\n')

const unedited = (what, d, given) => Boolean(d) && typed(given[what]) === typed(textOf(d)) && given[`${what}Format`] === first(d) &&
  (!d.schema || Number(given[`${what}Schema`]) === d.schema)

// first returns the format that encodes the text of a record as it was.
const first = d => d?.schema ? 'schema' : formats.includes(d?.format) ? d.format : 'text'

// encoded returns the fields of a request for a text that was typed. It gets the line ends of the original back.
function encoded(what, original, given) {
  if (original?.truncated) throw new Error(`The ${what} is too long to be edited here.`)
  const format = given[`${what}Format`], windows = original?.text.includes('\r\n')
  const text = windows ? typed(given[what]).replaceAll('\n', '\r\n') : given[what]
  return format === 'schema' ? { [what]: text, [`${what}Schema`]: Number(given[`${what}Schema`]) } : { [what]: text, [`${what}Format`]: format }
}

const headers = text => text.split('\n').filter(line => line.trim() !== '').map(line => {
  const at = line.indexOf('=')
  if (at < 1) throw new Error(`“${line}” is not a header. Write name=value.`)
  return { key: line.slice(0, at), value: line.slice(at + 1) }
})
