// The subjects of the schema registry.

import { get, path } from '../api.js'
import { known } from '../cluster.js'
import { setLevel } from '../compatibility.js'
import { h } from '../dom.js'
import { count } from '../format.js'
import { changer, heading, link, named, nothing } from '../parts.js'
import { finder, table } from '../table.js'
import { register } from './schema.js'

const change = changer('subjects', 'manage', undefined, { operation: 'write' })

export default {
  title: 'Schemas',
  every: 10_000,
  loads: () => ({ subjects: async signal => (await known()).registry ? get('/subjects', signal) : null }),
  draw: page => [
    heading('Schemas', page.data.subjects && change('Register schema', async () => {
      const subject = await register(null)
      if (subject) page.go(path('schemas', subject))
    }, { class: 'main' })),
    page.part('subjects', answer => answer === null ? nothing('The console is not configured for a schema registry.') : subjects(page, answer)),
  ],
}

const subjects = (page, { subjects, compatibility }) => [
  h('div', { class: 'tools' }, subjects.length > 0 && finder(page, 'Find a subject'), h('span', { class: subjects.length > 0 && 'push' }, 'Global compatibility level: ', h('strong', compatibility || 'unknown')),
    changer('subjects', 'manage', '*', { operation: 'all' })('Change', async () => { if (await setLevel('')) page.load() }, { class: 'quiet', 'aria-label': 'Change the global compatibility level' })),
  table(page, {
    name: 'Subjects', rows: subjects, key: s => s.name, text: s => `${s.name} ${s.schemaType}`, noun: 'subject', empty: 'There are no schemas.',
    columns: [
      { title: 'Subject', by: s => s.name, cell: s => link(path('schemas', s.name), named(s.name)) },
      { title: 'Type', by: s => s.schemaType, cell: s => s.schemaType },
      { title: 'Version', number: true, by: s => s.version || null, cell: s => count(s.version || null) },
      { title: 'Id', number: true, minor: true, by: s => s.id || null, cell: s => count(s.id || null) },
    ],
  }),
]
