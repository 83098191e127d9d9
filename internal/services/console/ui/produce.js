// The form that produces a record.

import { get, path, post, query } from './api.js'
import { known } from './cluster.js'
import { area, choice, dialog, field, row, tick } from './dialog.js'
import { h } from './dom.js'
import { cut, visible } from './format.js'
import { pretty } from './json.js'
import { named, notice, say } from './parts.js'
import { SchemaChoice } from './schema_choice.js'

const formats = ['text', 'json', 'hex', 'base64', 'int16', 'int32', 'int64', 'float32', 'float64']

// produce opens the form. like is a record to copy, if there is one. The console takes what is not edited from its stored bytes.
export async function produce(name, topic, like) {
  const doubts = [] // a topic without a schema must stay writable while the registry is down
  const unknown = what => failure => void doubts.push(`${what} ${failure.message}`)
  const schemaUnknown = unknown('It is unknown whether the topic has a schema. If it has one, its consumers cannot read a record without it.')
  const { registry } = await known().catch(schemaUnknown) ?? {}
  topic ??= await get(path('topics', name)).catch(unknown('The partitions and the cleanup policy of the topic are unknown.'))
  const subjects = registry && await get('/subjects').then(all => all.subjects.map(s => s.name), schemaUnknown) || []
  const [key, value] = await Promise.all(['key', 'value'].map(what => partOf(what, `${name}-${what}`, subjects, like?.[what])))
  const compacted = topic?.cleanup?.includes('compact') // its brokers reject a record without a key
  const half = (part, now, redraw) => {
    const { what, original, own, schema } = part, title = what === 'key' ? 'Key' : 'Value'
    const usual = !original && own ? 'schema' : first(original), format = now[`${what}Format`] ?? usual
    const changed = () => {
      if (!original && [part.text, ''].includes(part.typed)) part.text = pretty(schema.example) // an edited text stays
      redraw()
    }
    part.typed = now[what] ?? part.text
    return [
      row(field(`${title} as`, choice(`${what}Format`, usual, [...formats, ...registry || original?.schema ? [['schema', 'JSON with a schema']] : []]))),
      format === 'schema' && schema.fields(changed),
      original?.text.includes('[hidden]') && !original.problem &&
        h('p', { class: 'warn' }, `The ${what} has masked fields. It can be copied only with other text in their place.`),
      own && format !== 'schema' && h('p', { class: 'warn' }, `The topic has the schema ${own}. Consumers that use it cannot read a ${what} written without it.`),
      field(title, area(what, part.text, {
        rows: what === 'key' && !part.text.includes('\n') ? 1 : 8, required: what === 'key' && compacted && !original,
        autofocus: !original && what === (compacted ? 'key' : 'value'),
      }), what === 'key' && compacted ? 'The topic is compacted, so each record needs a key.'
        : !original && part.text && part.typed === part.text && 'An example for the schema'),
    ]
  }
  return dialog({
    wide: true,
    title: ['Produce to ', named(name)],
    ready: () => !key.schema.loading && !value.schema.loading,
    fields: (now, redraw) => [
      doubts.map(text => notice('warn', text)),
      !compacted && tick('noKey', 'No key', like ? !like.key : !key.own),
      !now.noKey && half(key, now, redraw),
      tick('noValue', 'No value (a tombstone, which deletes the key from a compacted topic)', like && !like.value),
      !now.noValue && half(value, now, redraw),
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
        partition: like.partition, offset: like.offset, key: !given.noKey && unedited(key, given),
        value: !given.noValue && unedited(value, given), headers: [...like.headers.keys()].filter(i => given[`header${i}`]),
      }
      const { partition, offset } = await post(path('topics', name, 'records') + query({ isolation: like?.isolation }), {
        partition: given.partition ? Number(given.partition) : null, headers: headers(given.headers),
        copy, ...!given.noKey && !copy?.key && encoded(key, given), ...!given.noValue && !copy?.value && encoded(value, given),
      })
      say(`Produced record ${partition}/${offset}.`)
    },
  })
}

// partOf returns the state of the form for the key or the value. own is the topic's subject for that part, if it exists.
async function partOf(what, subject, subjects, original) {
  const schema = new SchemaChoice(what, subjects), own = subjects.includes(subject) && subject
  if (original?.schema) await schema.startWith(original, subject)
  else if (own) await schema.choose(own)
  return { what, original, own, schema, text: original ? textOf(original) : pretty(schema.example) }
}

const textOf = d => d.schema ? pretty(d.text) : d.text

// A text area makes each line end a line feed.
const typed = text => text.replace(/\r\n?/g, '\n')

function unedited({ what, original, schema }, given) {
  if (!original || typed(given[what]) !== typed(textOf(original)) || given[`${what}Format`] !== first(original)) return false
  return !original.schema || schema.chosen(given).schema === original.schema && schema.chosen(given).message === original.message
}

// first returns the format that encodes the text of a record as it was.
const first = d => d?.schema ? 'schema' : formats.includes(d?.format) ? d.format : 'text'

// encoded returns the fields of a request for a text that was typed. It gets the line ends of the original back.
function encoded({ what, original, schema }, given) {
  if (original?.truncated) throw new Error(`The ${what} is too long to be edited here.`)
  const format = given[`${what}Format`], windows = original?.text.includes('\r\n')
  const text = windows ? typed(given[what]).replaceAll('\n', '\r\n') : given[what]
  if (format !== 'schema') return { [what]: text, [`${what}Format`]: format }
  const chosen = schema.chosen(given)
  return { [what]: text, [`${what}Schema`]: chosen.schema, [`${what}Message`]: chosen.message }
}

const headers = text => text.split('\n').filter(line => line.trim() !== '').map(line => {
  const at = line.indexOf('=')
  if (at < 1) throw new Error(`“${line}” is not a header. Write name=value.`)
  return { key: line.slice(0, at), value: line.slice(at + 1) }
})
