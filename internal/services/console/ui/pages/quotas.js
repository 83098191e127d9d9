// Client quotas.

import { create, get, preview } from '../api.js'
import { changeDialog } from '../change.js'
import { choice, dialog, field, input, nameInput, row } from '../dialog.js'
import { h } from '../dom.js'
import { bytes, count } from '../format.js'
import { changer, facts, named, say } from '../parts.js'
import { table } from '../table.js'
import { accessTop } from './access.js'
import { acknowledge } from '../warnings.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter-configs' })

export default {
  title: 'Quotas',
  every: 10_000,
  loads: () => ({ quotas: signal => get('/quotas', signal) }),
  draw: page => [
    accessTop(change('Set quota', async () => { if (await add()) page.load() }, { class: 'main' })),
    page.part('quotas', ({ quotas }) => table(page, {
      name: 'Quotas', rows: quotas, key: q => JSON.stringify(q.entity), noun: 'quota', empty: 'There are no quotas.',
      columns: [
        { title: 'Entity', by: q => JSON.stringify(q.entity), cell: q => owner(q.entity) },
        ...Object.entries(limits).filter(([key]) => quotas.some(q => key in q.values))
          .map(([key, [title, write]]) => ({ title, number: true, by: q => q.values[key],
            cell: q => key in q.values ? write(q.values[key]) : '–' })),
        { title: '', cell: ({ entity }) => [
          change('Change', () => edit(entity).then(() => page.load()), { class: 'quiet', 'aria-label': `Change the quota of ${text(entity)}` }),
          change('Remove', () => drop(entity).then(() => page.load()),
            { class: 'quiet danger', 'aria-label': `Remove the quota of ${text(entity)}` }),
        ] },
      ],
    })),
  ],
}

const rate = n => `${bytes(n)}/s`

// limits has a title, a format and a unit for each quota of Kafka.
const limits = {
  producer_byte_rate: ['Produce', rate, 'Bytes per second'],
  consumer_byte_rate: ['Fetch', rate, 'Bytes per second'],
  request_percentage: ['Requests', n => `${n}%`, 'Percent of the time of one thread'],
  controller_mutation_rate: ['Mutations', n => `${count(n)}/s`, 'Partitions created or deleted per second'],
  connection_creation_rate: ['Connections', n => `${count(n)}/s`, 'New connections per second'],
}

const kinds = { user: 'User', 'client-id': 'Client id', ip: 'IP address' }

const owner = entity => entity.map((part, i) => [i > 0 && ', ', `${kinds[part.type] ?? part.type} `, part.name === null ? h('i', 'default') : named(part.name)])
const text = entity => entity.map(part => `${part.type} ${part.name ?? 'default'}`).join(', ')

const limitFields = (ofAddress, values) => Object.entries(limits).filter(([key]) => (key === 'connection_creation_rate') === ofAddress)
  .map(([key, [title, , unit]]) =>
    field(title, input(key, values[key] ?? '', { type: 'number', min: 0, step: 'any', placeholder: 'no limit' }), unit))

// typedLimits returns the limits of a form. null removes one that is stored.
function typedLimits(given, stored) {
  const keys = Object.keys(limits).filter(key => given[key] || key in stored)
  if (keys.length === 0) throw new Error('Enter at least one limit.')
  return Object.fromEntries(keys.map(key => [key, given[key] ? Number(given[key]) : null]))
}

const entityName = name => nameInput(name, { placeholder: 'default' })

const add = () => dialog({
  title: 'Set quota',
  fields: now => [
    field('Entity', choice('kind', 'user', [['user', 'User'], ['client-id', 'Client id'], ['both', 'User and client id'], ['ip', 'IP address']])),
    now.kind === 'both' ? row(field('User', entityName('user')), field('Client id', entityName('client')))
      : field('Name', entityName('name'), 'An empty name sets the default for all without a quota of their own'),
    limitFields(now.kind === 'ip', {}),
  ],
  button: 'Set quota',
  act: async given => {
    const part = (type, name) => ({ type, name: name || null })
    const entity = given.kind === 'both' ? [part('user', given.user), part('client-id', given.client)] : [part(given.kind, given.name)]
    await acknowledge(await create('PUT', '/quotas', { entity, values: typedLimits(given, {}) }))
    say('Set the quota.')
  },
})

const edit = entity => changeDialog({
  title: ['Quota of ', owner(entity)],
  load: () => preview('PUT', '/quotas', { entity }),
  fields: values => limitFields(entity[0].type === 'ip', values),
  button: 'Set quota',
  act: async (now, given) => {
    await acknowledge(await now.apply({ entity, values: typedLimits(given, now.state) }))
    say('Set the quota.')
  },
})

const drop = entity => changeDialog({
  title: ['Remove the quota of ', owner(entity)],
  load: () => preview('PUT', '/quotas', { entity }),
  fields: values => Object.keys(values).length === 0 ? h('p', 'The quota no longer exists.') : [
    h('p', 'This removes these limits. A default quota then applies, if there is one.'),
    facts(...Object.entries(values).map(([key, n]) => [limits[key]?.[0] ?? key, limits[key]?.[1](n) ?? n])),
  ],
  button: values => Object.keys(values).length > 0 && 'Remove quota', danger: true,
  act: async now => {
    await now.apply({ entity, values: Object.fromEntries(Object.keys(now.state).map(key => [key, null])) })
    say('Removed the quota.')
  },
})
