// The users with SCRAM credentials.

import { create, get, path, preview } from '../api.js'
import { changeDialog } from '../change.js'
import { dialog, field, input, nameInput } from '../dialog.js'
import { h } from '../dom.js'
import { changer, named, notice, say, worded } from '../parts.js'
import { finder, table } from '../table.js'
import { acknowledge } from '../warnings.js'
import { accessTop } from './access.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter' })

export default {
  title: 'Users',
  every: 10_000,
  loads: () => ({ users: signal => get('/users', signal) }),
  draw: page => [
    accessTop(change('Create user', async () => { if (await add()) page.load() }, { class: 'main' })),
    page.part('users', ({ users }) => [
      users.length > 10 && h('div', { class: 'tools' }, finder(page, 'Find a user')),
      table(page, {
        name: 'Users', rows: users, key: u => u.name, text: u => u.name, noun: 'user', empty: 'There are no users with SCRAM credentials.',
        columns: [
          { title: 'User', by: u => u.name, cell: u => named(u.name) },
          { title: 'Mechanisms', cell: u => u.mechanisms.join(', ') },
          { title: '', cell: u => [
            change('New password', () => password(u.name), { class: 'quiet', 'aria-label': `New password for ${u.name}` }),
            change('Delete', async () => { if (await drop(u.name)) page.load() }, { class: 'quiet danger', 'aria-label': `Delete ${u.name}` })] },
        ],
      }),
    ]),
  ],
}

const passwordField = hint => field('Password', input('password', '', { type: 'password', required: true, autocomplete: 'new-password' }), hint)

const add = () => dialog({
  title: 'Create user',
  fields: () => [field('Name', nameInput('name', { required: true })), passwordField()],
  button: 'Create user',
  act: async ({ name, password }) => {
    await acknowledge(await create('PUT', path('users', name), { password }))
    say(`Created user ${name}.`)
  },
})

// ifStored shows the fields for a user who has a SCRAM credential, and says if a file of the brokers has another password.
const ifStored = (...fields) => ({ mechanisms, warnings = [] }) => [
  mechanisms.length > 0 ? fields : h('p', 'The user no longer has a SCRAM credential.'),
  warnings.map(text => notice('warn', worded(`Even after this change, ${text}.`))),
]

async function password(user) {
  const done = await changeDialog({
    title: ['New password for ', named(user)],
    load: () => preview('PUT', path('users', user)),
    fields: ifStored(passwordField('New SCRAM connections need the new password. Open connections stay.')),
    button: ({ mechanisms }) => mechanisms.length > 0 && 'Change password',
    act: (now, { password }) => now.apply({ password }),
  })
  if (!done) return
  await acknowledge(done)
  say(`Changed the SCRAM password of ${user}.`)
}

async function drop(user) {
  const done = await changeDialog({
    title: ['Delete user ', named(user)],
    load: () => preview('DELETE', path('users', user)),
    fields: ifStored(h('p', 'Clients can no longer log in with the SCRAM password of this user, and lose their connections. ',
      'The ACLs of the user stay.')),
    button: ({ mechanisms }) => mechanisms.length > 0 && 'Delete user', danger: true,
  })
  if (!done) return
  await acknowledge(done)
  say(done.warnings ? `Deleted the SCRAM password of ${user}.` : `Deleted user ${user}.`)
  return done
}
