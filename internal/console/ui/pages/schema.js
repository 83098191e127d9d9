// One subject of the schema registry: its versions and their differences.

import { get, path, post, query, remove } from '../api.js'
import { setLevel } from '../compatibility.js'
import { area, choice, dialog, field, input, tick } from '../dialog.js'
import { difference } from '../diff.js'
import { h } from '../dom.js'
import { plural } from '../format.js'
import { colored, pretty } from '../json.js'
import { changer, menu, copier, facts, heading, named, problem, say, section } from '../parts.js'

const change = ({ params }, operation) => changer('subjects', 'manage', params.subject, { operation })

const address = ({ params }, ...rest) => path('subjects', params.subject, ...rest)

export default {
  title: ({ params }) => params.subject,
  loads: page => ({
    subject: signal => get(address(page), signal),
    schema: async signal => get(address(page, 'versions', page.query.get('version') ?? 'latest'), signal),
    other: async signal => page.query.has('beside') ? get(address(page, 'versions', page.query.get('beside')), signal) : null,
  }),
  draw: page => [
    heading(named(page.params.subject), page.data.schema && [
      change(page, 'write')('Register version', async () => { if (await register(page.params.subject, page.data.schema)) { page.ask({ version: '', beside: '' }); page.load() } }, { class: 'main' }),
      menu(change(page, 'delete')('Delete subject', () => drop(page), { class: 'danger' }))]),
    page.part('subject', subject => [
      facts(['Versions', subject.versions.length],
        ['Compatibility', [subject.compatibility || 'unknown', !subject.compatibilityIsSet && ' (global)',
          change(page, 'alter-configs')('Change', async () => { if (await setLevel(page.params.subject, subject.compatibilityIsSet ? subject.compatibility : '')) page.load('subject') }, { class: 'quiet', 'aria-label': 'Change the compatibility' })]]),
      page.part('schema', schema => shown(page, subject, schema)),
    ]),
  ],
}

// text returns a schema for display. JSON is indented.
const text = ({ schemaType, schema }) => schemaType === 'PROTOBUF' ? schema : pretty(schema)

function shown(page, subject, schema) {
  const pick = (name, value) => { page.ask({ [name]: value }); page.load('schema', 'other') }
  const versions = [...subject.versions].reverse(), other = page.data.other
  return section(`Version ${schema.version}`,
    h('div', { class: 'tools' },
      h('label', { class: 'tick' }, h('span', 'Version'), choice('version', schema.version, versions, { onchange: e => pick('version', e.target.value) })),
      versions.length > 1 && h('label', { class: 'tick' }, h('span', 'Compare with'), choice('beside', page.query.get('beside') ?? '', [['', '–'], ...versions.filter(v => v !== schema.version)], { onchange: e => pick('beside', e.target.value) })),
      copier(() => text(schema)),
      change(page, 'delete')(`Delete version ${schema.version}`, () => dropVersion(page, schema), { class: 'quiet danger' })),
    facts(['Id', schema.id], ['Type', schema.schemaType], schema.references?.length > 0 && ['References', schema.references.map(r => h('div', named(r.name), ' from ', named(r.subject), ` version ${r.version}`))]),
    page.failed.other && problem(page.failed.other),
    other ? difference(text(other), text(schema)) : h('pre', { class: 'value', tabindex: 0 }, schema.schemaType === 'PROTOBUF' ? schema.schema : colored(schema.schema)))
}

// register checks a schema against the versions of a subject and registers it. It returns the name of the subject.
export async function register(subject, last) {
  return dialog({
    wide: true,
    title: subject ? ['Register a version of ', named(subject)] : 'Register schema',
    fields: now => [
      !subject && field('Subject', input('subject', '', { required: true, autocomplete: 'off', spellcheck: 'false', placeholder: 'orders-value' }), 'The name of the topic with -value or -key'),
      field('Type', choice('type', last?.schemaType ?? 'AVRO', [['AVRO', 'Avro'], ['JSON', 'JSON Schema'], ['PROTOBUF', 'Protobuf']])),
      field('Schema', area('schema', last ? text(last) : '', { rows: 16, required: true })),
    ],
    button: 'Check and register',
    act: async given => {
      const name = subject ?? given.subject, body = { schemaType: given.type, schema: given.schema, references: last?.references ?? [] }
      if (last) {
        const { compatible, messages } = await post(path('subjects', name, 'check'), body)
        if (!compatible) throw new Error(['The schema is not compatible with the registered versions.', ...messages].join('\n'))
      }
      const { id } = await post(path('subjects', name, 'versions'), body)
      say(`Registered schema ${id}.`)
      return name
    },
  })
}

async function drop(page) {
  const name = page.params.subject
  const done = await dialog({
    title: ['Delete subject ', named(name)],
    fields: () => [
      h('p', `This deletes ${plural(page.data.subject.versions.length, 'version')}. Consumers can still read existing records, because the registry keeps deleted schemas by id.`),
      tick('permanent', 'Delete permanently: consumers can no longer read records with these schemas', false),
    ],
    button: 'Delete subject', danger: true, type: name,
    act: ({ permanent }) => remove(address(page) + query({ permanent: permanent && 'true' })),
  })
  if (!done) return
  say(`Deleted ${name}.`)
  page.go('/schemas')
}

async function dropVersion(page, schema) {
  const done = await dialog({
    title: ['Delete version ', schema.version, ' of ', named(page.params.subject)],
    fields: () => h('p', 'Consumers can still read existing records, because the registry keeps deleted schemas by id.'),
    button: 'Delete version', danger: true, act: () => remove(address(page, 'versions', schema.version)),
  })
  if (!done) return
  say(`Deleted version ${schema.version}.`)
  if (page.data.subject.versions.length === 1) return page.go('/schemas')
  page.ask({ version: '', beside: '' })
  page.load()
}
