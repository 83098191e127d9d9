// The users with SCRAM credentials.

import { get, path, put, remove } from '../api.js'
import { dialog, field, input } from '../dialog.js'
import { h } from '../dom.js'
import { changer, named, say } from '../parts.js'
import { finder, table } from '../table.js'
import { accessTop } from './access.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter' })

export default {
  title: 'Users',
  loads: () => ({ users: signal => get('/users', signal) }),
  draw: page => [
    accessTop(change('Create user', async () => { if (await password('')) page.load() }, { class: 'main' })),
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

async function password(user) {
  const done = await dialog({
    title: user ? ['New password for ', named(user)] : 'Create user',
    fields: () => [
      !user && field('Name', input('name', '', { required: true, autocomplete: 'off', spellcheck: 'false' })),
      field('Password', input('password', '', { type: 'password', required: true, autocomplete: 'new-password' }), user && 'New connections need the new password. Open connections stay.'),
    ],
    button: user ? 'Change password' : 'Create user',
    act: async given => {
      await put(path('users', user || given.name), { password: given.password })
      say(user ? `Changed the password of ${user}.` : `Created user ${given.name}.`)
    },
  })
  return done
}

async function drop(user) {
  const done = await dialog({
    title: ['Delete user ', named(user)],
    fields: () => h('p', 'Clients can no longer log in with this name, and lose their connections. The ACLs of the user stay.'),
    button: 'Delete user', danger: true, act: () => remove(path('users', user)),
  })
  if (done) say(`Deleted user ${user}.`)
  return done
}
