// What all pages of a topic share: its totals, its tabs, and the actions for the whole topic.

import { get, path, post, remove } from '../api.js'
import { dialog, field, input } from '../dialog.js'
import { h } from '../dom.js'
import { bytes, count, plural, rate } from '../format.js'
import { changer, facts, heading, link, menu, named, say, state, tabs } from '../parts.js'
import { may } from '../session.js'
import { afterDeletion } from './backup.js'
import { held, retention } from './topics.js'

export const loadTopic = ({ params }) => signal => get(path('topics', params.topic), signal)

// titled returns the title of a page about a topic.
export const titled = what => ({ params }) => `${params.topic}, ${what}`

// top is the top of all pages about a topic. tab is the end of the open tab's address.
export function top(page, tab, ...actions) {
  const name = page.params.topic, address = path('topics', name), topic = page.data.topic
  const change = operation => changer('topics', 'manage', name, { operation })
  const to = (end, label) => [address + end, label, end === tab]
  return [
    heading(named(name), ...actions, menu( // there from the start: the buttons beside it must not move under the pointer
      change('alter')('Add partitions', () => grow(page, topic), { disabled: !topic }),
      change('delete')('Delete records', () => empty(page, topic), { class: 'danger', disabled: !topic }),
      change('delete')('Delete topic', () => drop(page, topic), { class: 'danger', disabled: !topic }))),
    about(topic ?? { retentionMs: null }, address),
    tabs('Topic', may('topics', 'read', name) && to('', 'Records'), to('/consumers', 'Consumers'), to('/partitions', 'Partitions'),
      may('topics', 'read', name) && to('/statistics', 'Statistics'), to('/settings', 'Settings')),
  ]
}

const about = (t, address) => facts(
  ['Records', count(t.records)], ['Records/s', link(`${address}/partitions`, rate(t.rate))], ['Size', bytes(t.size)], ['Partitions', count(t.partitions)], ['Replicas', count(t.replicas)],
  ['Retention', retention(t)], t.copyOf && ['Copy of', [link('/links', named(t.copyOf)), ', read-only until it is promoted']],
  t.outOfSync > 0 && ['Out of sync', state(plural(t.outOfSync, 'partition'), t.offline > 0 ? 'bad' : 'busy')])

async function grow(page, t) {
  const done = await dialog({
    title: ['Add partitions to ', named(t.name)],
    fields: () => [
      h('p', 'Records with the same key can then be in two partitions. Partitions cannot be removed again.'),
      field('New number of partitions', input('total', t.partitions + 1, { type: 'number', min: t.partitions + 1, required: true })),
    ],
    button: 'Add partitions',
    act: ({ total }) => post(path('topics', t.name, 'partitions'), { total: Number(total) }),
  })
  if (!done) return
  say(`Added partitions to ${t.name}.`)
  page.load()
}

async function empty(page, t) {
  const done = await dialog({
    title: ['Delete the records of ', named(t.name)],
    fields: () => [h('p', 'This deletes ', held(t), ' and cannot be undone.'), h('p', { class: 'muted' }, 'The topic, its settings and committed offsets stay.')],
    button: 'Delete all records', danger: true, type: t.name,
    act: () => post(path('topics', t.name, 'purge'), {}),
  })
  if (!done) return
  say(`Deleted the records of ${t.name}.`)
  page.load()
}

async function drop(page, t) {
  let backup = h('p', { class: 'muted' }, 'Only a backup can undo this. Looking for one…'), asking
  const done = await dialog({
    title: ['Delete topic ', named(t.name)],
    fields: (_, redraw) => {
      asking ??= afterDeletion(t.name, page.signal).then(answer => { backup = answer }).then(redraw)
      return [h('p', 'This deletes ', held(t), ', the settings of the topic and its committed offsets.'),
        t.deletionWarning && h('p', { class: 'warn' }, t.deletionWarning), backup]
    },
    button: 'Delete topic', danger: true, type: t.name,
    act: () => remove(path('topics', t.name)),
  })
  if (!done) return
  say(`Deleted topic ${t.name}.`)
  page.go('/topics')
}
