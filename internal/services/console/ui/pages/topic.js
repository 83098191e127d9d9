// What all pages of a topic share: its totals, its tabs, and the actions for the whole topic.

import { get, path, preview } from '../api.js'
import { changeDialog } from '../change.js'
import { field, input } from '../dialog.js'
import { h } from '../dom.js'
import { bytes, count, plural, rate } from '../format.js'
import { changer, facts, heading, link, menu, named, say, state, tabs } from '../parts.js'
import { may } from '../session.js'
import { afterDeletion } from './backup.js'
import { affectedViews, held, previewDeletion, previewPurge, retention } from './topics.js'

export const loadTopic = ({ params }) => signal => get(`${path('topics', params.topic)}?count=true`, signal)

// titled returns the title of a page about a topic.
export const titled = what => ({ params }) => `${params.topic}, ${what}`

// top is the top of all pages about a topic. tab is the end of the open tab's address.
export function top(page, tab, ...actions) {
  const name = page.params.topic, address = path('topics', name), topic = page.data.topic
  const change = operation => changer('topics', 'manage', name, { operation })
  const to = (end, label) => [address + end, label, end === tab]
  return [
    heading(named(name), ...actions, menu( // there from the start: the buttons beside it must not move under the pointer
      change('alter')('Add partitions', () => grow(page, name), { disabled: !topic }),
      change('delete')('Delete records', () => empty(page, name), { class: 'danger', disabled: !topic }),
      change('delete')('Delete topic', () => drop(page, name), { class: 'danger', disabled: !topic }))),
    about(!page.failed.topic && topic || { retentionMs: null }, address),
    tabs('Topic', may('topics', 'read', name) && to('', 'Records'), to('/consumers', 'Consumers'), to('/partitions', 'Partitions'),
      may('topics', 'read', name) && to('/statistics', 'Statistics'), to('/settings', 'Settings')),
  ]
}

const about = (t, address) => facts(
  ['Records', t.counted === null && t.records > 0 ? `up to ${count(t.records)}` : count(t.counted ?? t.records)],
  ['Records/s', link(`${address}/partitions`, rate(t.rate))], ['Size', bytes(t.size)], ['Partitions', count(t.partitions)], ['Replicas', count(t.replicas)],
  ['Retention', retention(t)], t.copyOf && ['Copy of', [link('/links', named(t.copyOf)), ', read-only until it is promoted']],
  t.outOfSync > 0 && ['Out of sync', state(plural(t.outOfSync, 'partition'), t.offline > 0 ? 'bad' : 'busy')])

async function grow(page, name) {
  const done = await changeDialog({
    title: ['Add partitions to ', named(name)],
    load: () => preview('POST', path('topics', name, 'partitions')),
    fields: t => [
      h('p', `The topic has ${plural(t.partitions, 'partition')}. With more, records with the same key can be in two partitions. `,
        'Partitions cannot be removed again.'),
      field('New number of partitions', input('total', t.partitions + 1, { type: 'number', min: t.partitions + 1, required: true })),
    ],
    button: 'Add partitions',
    act: (now, { total }) => now.apply({ total: Number(total) }),
  })
  if (!done) return
  say(`Added partitions to ${name}.`)
  page.load()
}

async function empty(page, name) {
  const done = await changeDialog({
    title: ['Delete the records of ', named(name)],
    load: () => previewPurge(name),
    fields: t => [
      h('p', 'This deletes ', held(t), ' and cannot be undone.'),
      affectedViews(t),
      h('p', { class: 'muted' }, 'Records that arrive after this dialog has opened stay. So do the topic, its settings and committed offsets.'),
    ],
    button: 'Delete all records', danger: true, type: name,
  })
  if (!done) return
  say(`Deleted the records of ${name}.`)
  page.load()
}

async function drop(page, name) {
  let backup = h('p', { class: 'muted' }, 'Only a backup can undo this. Looking for one…'), asking
  const done = await changeDialog({
    title: ['Delete topic ', named(name)],
    load: before => {
      asking = undefined
      return previewDeletion(name, before)
    },
    refresh: async before => { // any other change is for the conflict to show
      const later = await previewDeletion(name, before)
      return later.state.growing && later.state.partitions === before.state.partitions ? later : before
    },
    fields: (t, _, redraw) => {
      asking ??= afterDeletion(name, page.signal).then(answer => { backup = answer }).then(redraw)
      return [h('p', 'This deletes ', held(t), ', the settings of the topic and its committed offsets.'),
        t.growing && h('p', { class: 'warn' }, 'Records have arrived since this dialog opened. Those that still arrive are deleted too.'),
        affectedViews(t), t.deletionWarning && h('p', { class: 'warn' }, t.deletionWarning), h('div', { class: 'fields', key: 'backup' }, backup)]
    },
    button: 'Delete topic', danger: true, type: name,
  })
  if (!done) return
  say(`Deleted topic ${name}.`)
  page.go('/topics')
}
