// One subject of the schema registry: its versions and their differences.

import { create, get, path, post, preview, query } from '../api.js'
import { changeDialog } from '../change.js'
import { reasons, setLevel } from '../compatibility.js'
import { area, choice, dialog, field, nameInput, tick } from '../dialog.js'
import { difference } from '../diff.js'
import { h } from '../dom.js'
import { plural } from '../format.js'
import { colored, pretty } from '../json.js'
import { changer, menu, copier, facts, heading, named, problem, say, section } from '../parts.js'

const change = ({ params }, operation) => changer('subjects', 'manage', params.subject, { operation })

const address = ({ params }, ...rest) => path('subjects', params.subject, ...rest)

export default {
  title: ({ params }) => params.subject,
  every: 10_000,
  loads: page => ({
    subject: signal => get(address(page), signal),
    schema: async signal => get(address(page, 'versions', page.query.get('version') ?? 'latest'), signal),
    other: async signal => page.query.has('beside') ? get(address(page, 'versions', page.query.get('beside')), signal) : null,
  }),
  draw: page => [
    heading(named(page.params.subject), page.data.schema && [
      change(page, 'write')('Register version', async () => { if (await register(page.params.subject, page.query.has('version') && page.data.schema)) { page.ask({ version: '', beside: '' }); page.load() } }, { class: 'main' }),
      menu(change(page, 'delete')('Delete subject', () => drop(page), { class: 'danger' }))]),
    page.part('subject', subject => [
      facts(['Versions', subject.versions.length],
        ['Compatibility', [subject.compatibility || 'unknown', !subject.compatibilityIsSet && ' (global)',
          change(page, 'alter-configs')('Change', async () => { if (await setLevel(page.params.subject)) page.load('subject') }, { class: 'quiet', 'aria-label': 'Change the compatibility' })]]),
      page.part('schema', schema => shown(page, subject, schema)),
    ]),
  ],
}

// text returns a schema for display. JSON is indented.
const text = ({ schemaType, schema }) => schemaType === 'PROTOBUF' ? schema : pretty(schema)

function shown(page, subject, schema) {
  const pick = (name, value) => {
    const swaps = name === 'version' && value === page.query.get('beside') // a version is not compared with itself
    page.ask({ [name]: value, ...swaps && { beside: schema.version } })
    page.load('schema', 'other')
  }
  const versions = [...subject.versions].reverse(), other = page.data.other?.version !== schema.version && page.data.other
  return section(`Version ${schema.version}`,
    h('div', { class: 'tools' },
      h('label', { class: 'tick' }, h('span', 'Version'), choice('version', schema.version, versions, { onchange: e => pick('version', e.target.value) })),
      versions.length > 1 && h('label', { class: 'tick' }, h('span', 'Compare with'), choice('beside', page.query.get('beside') ?? '', [['', '–'], ...versions.filter(v => v !== schema.version)], { onchange: e => pick('beside', e.target.value) })),
      copier(() => text(schema)),
      change(page, 'delete')(`Delete version ${schema.version}`, () => dropVersion(page, schema), { class: 'quiet danger' })),
    facts(['Id', schema.id], ['Type', schema.schemaType], schema.references?.length > 0 && ['References', schema.references.map(r => h('div', named(r.name), ' from ', named(r.subject), ` version ${r.version}`))]),
    page.failed.other && problem(page.failed.other),
    other && h('p', { class: 'small' }, `Lines with − are only in version ${other.version}, and lines with + only in version ${schema.version}.`),
    other ? difference(text(other), text(schema)) : h('pre', { class: 'value', tabindex: 0 }, schema.schemaType === 'PROTOBUF' ? schema.schema : colored(schema.schema)))
}

const schemaFields = (type, schema) => [
  field('Type', choice('type', type, [['AVRO', 'Avro'], ['JSON', 'JSON Schema'], ['PROTOBUF', 'Protobuf']])),
  field('Schema', area('schema', schema, { rows: 16, required: true })),
]

// register checks a schema against the versions of a subject and registers it. It returns the name of the subject.
// The text begins as the version like, or else as the latest.
export function register(subject, like) {
  const options = { wide: true, button: 'Check and register' }
  if (!subject) {
    return dialog({
      ...options, title: 'Register schema',
      fields: () => [
        field('Subject', nameInput('subject', { required: true, placeholder: 'orders-value' }), 'The name of the topic with -value or -key'),
        schemaFields('AVRO', ''),
      ],
      act: async ({ subject, type, schema }) => {
        say(`Registered schema ${(await create('POST', path('subjects', subject, 'versions'), { schemaType: type, schema })).id}.`)
        return subject
      },
    })
  }
  let typed // the user's text outlasts a conflict
  return changeDialog({
    ...options, title: ['Register a version of ', named(subject)],
    load: () => preview('POST', path('subjects', subject, 'versions')),
    fields: ({ schema: latest }) => [
      h('p', latest ? `The latest is version ${latest.version}.` : 'The subject has no versions.'),
      typed && latest && difference(text(latest), text({ schemaType: typed.type, schema: typed.schema })),
      schemaFields(typed?.type ?? (like || latest)?.schemaType ?? 'AVRO', typed?.schema ?? (like || latest ? text(like || latest) : '')),
    ],
    act: async (now, given) => {
      const latest = now.state.schema, body = { schemaType: given.type, schema: given.schema, references: (like || latest)?.references ?? [] }
      const { compatible, messages } = await post(path('subjects', subject, 'check'), body)
      if (!compatible) throw new Error(['The schema is not compatible with the registered versions.', ...reasons(messages)].join('\n'))
      const { id, existing } = await now.apply(body).catch(e => {
        if (e.code === 'CHANGED') typed = given
        throw e
      })
      if (existing) throw new Error(`This schema is already version ${existing}, so nothing was registered. Version ${latest.version} is the latest.`)
      say(`Registered schema ${id}.`)
      return subject
    },
  })
}

const keptById = 'Consumers can still read existing records, because the registry keeps deleted schemas by id.'

async function drop(page) {
  const name = page.params.subject
  const done = await changeDialog({
    title: ['Delete subject ', named(name)],
    load: () => preview('DELETE', address(page)),
    fields: ({ versions, deleted = [] }, { permanent }) => [
      h('p', `This deletes ${plural(versions.length + (permanent ? deleted.length : 0), 'version')}`,
        permanent && deleted.length > 0 && `, including ${plural(deleted.length, 'soft-deleted version')}`, '. ', !permanent && keptById),
      tick('permanent', 'Delete permanently: consumers can no longer read records with these schemas', false),
    ],
    button: 'Delete subject', danger: true, type: name,
    act: (now, { permanent }) => now.apply(undefined, address(page) + query({ permanent: permanent && 'true' })),
  })
  if (!done) return
  say(`Deleted ${name}.`)
  page.go('/schemas')
}

async function dropVersion(page, { version }) {
  const done = await changeDialog({
    title: ['Delete version ', version, ' of ', named(page.params.subject)],
    load: () => preview('DELETE', address(page, 'versions', version)),
    fields: ({ schema, versions }) => h('p', `It is schema ${schema.id}${versions.length === 1 ? ', and the only version' : ''}. `, keptById),
    button: 'Delete version', danger: true,
    act: async now => await now.apply() && now.state,
  })
  if (!done) return
  say(`Deleted version ${version}.`)
  if (done.versions.length === 1) return page.go('/schemas')
  page.ask({ version: '', beside: '' })
  page.load()
}
