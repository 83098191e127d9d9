// The access control lists.

import { get, post, remove } from '../api.js'
import { choice, dialog, field, input, nameInput, row, tick } from '../dialog.js'
import { h } from '../dom.js'
import { plural } from '../format.js'
import { changer, heading, named, nothing, notice, say, state, tabs } from '../parts.js'
import { finder, table } from '../table.js'
import { acknowledge } from '../warnings.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter' })

export default {
  title: 'ACLs',
  every: 10_000,
  loads: () => ({ acls: signal => get('/acls', signal).catch(e => { if (e.code === 'SECURITY_DISABLED') return null; throw e }) }),
  draw: page => [
    accessTop(page.data.acls && change('Create ACL', async () => { if (await add()) page.load() }, { class: 'main' })),
    page.part('acls', answer => answer === null ? nothing('The cluster has no authorizer, so every client may do everything.') : list(page, answer.acls)),
  ],
}

// accessTop is the top of the pages about ACLs, users and quotas.
export const accessTop = (...actions) => [heading('Access', ...actions), tabs('Access', ['/access', 'ACLs'], ['/access/users', 'Users'], ['/access/quotas', 'Quotas'])]

const list = (page, acls) => [
  acls.some(a => a.inactive) && notice('warn', 'An inactive ACL names a network, and matches no client. ',
    'Earlier releases stored such ACLs without applying them, so check whether it should apply before you activate or delete it.'),
  acls.length > 0 && h('div', { class: 'tools' }, finder(page, 'Find a principal or a resource')),
  table(page, {
    name: 'ACLs', rows: acls, key: a => Object.values(a).join('\n'), noun: 'ACL',
    text: a => Object.values({ ...a, inactive: a.inactive ? 'inactive' : '' }).join(' '), empty: 'There are no ACLs.',
    columns: [
      { title: 'Principal', by: a => a.principal, cell: a => [named(a.principal), a.host !== '*' && h('small', ' from ', named(a.host))] },
      { title: 'Permission', by: a => a.permission,
        cell: a => a.inactive ? state(`${a.permission}, inactive`, 'idle') : state(a.permission, a.permission === 'DENY' ? 'bad' : 'good') },
      { title: 'Operation', by: a => a.operation, cell: a => a.operation },
      { title: 'Resource', by: a => a.resourceType, cell: a => a.resourceType },
      { title: 'Name', by: a => a.resourceName, cell: a => [named(a.resourceName), a.patternType === 'PREFIXED' && h('small', ' (prefix)')] },
      { title: '', cell: a => [
        a.inactive && change('Activate', async () => { if (await activate(a)) page.load() }, { class: 'quiet', 'aria-label': `Activate the ACL of ${a.principal}` }),
        change('Delete', async () => { if (await drop(a)) page.load() }, { class: 'quiet danger', 'aria-label': `Delete the ACL of ${a.principal}` })] },
    ],
  }),
]

const operations = ['READ', 'WRITE', 'CREATE', 'DELETE', 'ALTER', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'CLUSTER_ACTION', 'IDEMPOTENT_WRITE', 'ALL']
const resources = ['TOPIC', 'GROUP', 'CLUSTER', 'TRANSACTIONAL_ID', 'DELEGATION_TOKEN', 'USER']

// The ACLs for usual tasks, as [operation, resource type, resource name].
const tasks = {
  consume: f => [['READ', 'TOPIC', f.topic], ['DESCRIBE', 'TOPIC', f.topic], ['READ', 'GROUP', f.group]],
  produce: f => [['WRITE', 'TOPIC', f.topic], ['DESCRIBE', 'TOPIC', f.topic], ...f.transaction ? [['WRITE', 'TRANSACTIONAL_ID', f.transaction], ['DESCRIBE', 'TRANSACTIONAL_ID', f.transaction]] : []],
  one: f => [[f.operation, f.resource, f.resource === 'CLUSTER' ? 'kafka-cluster' : f.name]],
}

const add = () => dialog({
  title: 'Create ACL',
  fields: now => [
    field('User', nameInput('user', { required: true }), '* for all users'),
    field('Task', choice('task', 'consume', [['consume', 'Consume a topic'], ['produce', 'Produce to a topic'], ['one', 'Other']])),
    now.task !== 'one' && field('Topic', nameInput('topic', { required: true }), '* for all topics'),
    now.task === 'consume' && field('Group', nameInput('group', { required: true }), '* for all groups'),
    now.task === 'produce' && field('Transactional id', nameInput('transaction'), 'Only for transactional producers'),
    now.task === 'one' && [
      row(field('Permission', choice('permission', 'ALLOW', ['ALLOW', 'DENY'])), field('Operation', choice('operation', 'READ', operations)), field('Resource', choice('resource', 'TOPIC', resources))),
      now.resource !== 'CLUSTER' && field('Name', nameInput('name', { required: true }), '* for all'),
      field('Host', input('host', '', { placeholder: '*', autocomplete: 'off' }), 'The address of the client'),
    ],
    tick('prefixed', 'Use the names as prefixes', false),
  ],
  button: 'Create',
  act: async given => {
    const acls = tasks[given.task](given).map(([operation, resourceType, resourceName]) => ({
      principal: given.user.includes(':') ? given.user : `User:${given.user}`, host: given.host || '*', operation, permission: given.permission ?? 'ALLOW', resourceType, resourceName,
      patternType: given.prefixed && resourceName !== '*' && resourceType !== 'CLUSTER' ? 'PREFIXED' : 'LITERAL',
    }))
    await acknowledge(await post('/acls', { acls }))
    say(`Created ${plural(acls.length, 'ACL')} for ${given.user}.`)
  },
})

const scope = a => [h('strong', a.operation), ` on ${a.resourceType} `, named(a.resourceName), a.patternType === 'PREFIXED' && ' (prefix)',
  a.host !== '*' && [' from ', named(a.host)]]

const activate = ({ inactive: _, ...a }) => dialog({
  title: 'Activate ACL',
  fields: () => h('p', named(a.principal), a.permission === 'DENY' ? ' is then denied ' : ' is then allowed ', scope(a), '.'),
  button: 'Activate ACL', act: () => post('/acls', { acls: [a] }),
})

const drop = async a => {
  const done = await dialog({
    title: 'Delete ACL',
    fields: () => h('p', named(a.principal), a.permission === 'DENY' ? ' is no longer denied ' : ' is no longer allowed ', scope(a),
      ' by this ACL.', a.inactive && ' It is inactive, so no client is affected.'),
    button: 'Delete ACL', danger: true, act: () => remove('/acls', { acls: [a] }),
  })
  if (done) say(done.deleted > 0 ? 'Deleted the ACL.' : 'The ACL no longer exists.')
  return done
}
