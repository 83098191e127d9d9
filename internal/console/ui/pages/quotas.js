// Client quotas.

import { get, put } from '../api.js'
import { choice, dialog, field, input, row } from '../dialog.js'
import { h } from '../dom.js'
import { bytes, count } from '../format.js'
import { changer, named, say } from '../parts.js'
import { table } from '../table.js'
import { accessTop } from './access.js'
import { acknowledge } from '../warnings.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter-configs' })

export default {
  title: 'Quotas',
  loads: () => ({ quotas: signal => get('/quotas', signal) }),
  draw: page => [
    accessTop(change('Set quota', async () => { if (await edit(null)) page.load() }, { class: 'main' })),
    page.part('quotas', ({ quotas }) => table(page, {
      name: 'Quotas', rows: quotas, key: q => JSON.stringify(q.entity), noun: 'quota', empty: 'There are no quotas.',
      columns: [
        { title: 'Entity', by: q => JSON.stringify(q.entity), cell: q => owner(q.entity) },
        ...Object.entries(limits).map(([key, [title, write]]) => ({ title, number: true, by: q => q.values[key], cell: q => key in q.values ? write(q.values[key]) : '–' })),
        { title: '', cell: q => change('Change', async () => { if (await edit(q)) page.load() }, { class: 'quiet', 'aria-label': `Change the quota of ${text(q.entity)}` }) },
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

async function edit(quota) {
  const done = await dialog({
    title: quota ? ['Quota of ', owner(quota.entity)] : 'Set quota',
    fields: now => [
      !quota && [
        field('Entity', choice('kind', 'user', [['user', 'User'], ['client-id', 'Client id'], ['both', 'User and client id'], ['ip', 'IP address']])),
        now.kind === 'both'
          ? row(field('User', input('user', '', { placeholder: 'default' })), field('Client id', input('client', '', { placeholder: 'default' })))
          : field('Name', input('name', '', { placeholder: 'default' }), 'An empty name sets the default for all without a quota of their own'),
      ],
      Object.entries(limits).filter(([key]) => (key === 'connection_creation_rate') === (quota ? quota.entity[0].type === 'ip' : now.kind === 'ip'))
        .map(([key, [title, , unit]]) => field(title, input(key, quota?.values[key] ?? '', { type: 'number', min: 0, step: 'any', placeholder: 'no limit' }), unit)),
    ],
    button: 'Set quota',
    act: async given => {
      const name = part => part || null
      const entity = quota?.entity ?? (given.kind === 'both'
        ? [{ type: 'user', name: name(given.user) }, { type: 'client-id', name: name(given.client) }]
        : [{ type: given.kind, name: name(given.name) }])
      // null removes a quota that exists.
      const values = Object.fromEntries(Object.keys(limits).filter(key => given[key] || quota && key in quota.values).map(key => [key, given[key] ? Number(given[key]) : null]))
      if (Object.keys(values).length === 0) throw new Error('Enter at least one limit.')
      await acknowledge(await put('/quotas', { entity, values }))
      say('Set the quota.')
    },
  })
  return done
}
