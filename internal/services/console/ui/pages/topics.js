// All topics.

import { get, patch, path, post, preview, query } from '../api.js'
import { known } from '../cluster.js'
import { area, choice, dialog, field, input, row } from '../dialog.js'
import { h } from '../dom.js'
import { firstSteps } from '../first_steps.js'
import { bytes, count, plural, rate, span } from '../format.js'
import { changer, heading, link, named, say } from '../parts.js'
import { read, write } from '../properties.js'
import { selection } from '../selection.js'
import { may } from '../session.js'
import { withUnits } from '../settings.js'
import { finder, table } from '../table.js'
import { readSpan } from '../typed.js'
import { afterDeletion } from './backup.js'
import { accepted, acknowledge, previewSettings } from '../warnings.js'

const change = changer('topics', 'manage', undefined, { operation: 'create' })

export default {
  title: 'Topics',
  every: 10_000,
  loads: page => ({ topics: signal => load(page, signal), cluster: known }),
  draw: page => [
    heading('Topics', change('Create topic', async () => { if (await create()) page.load() }, { class: 'main' })),
    page.part('topics', ({ topics }) => {
      const internal = page.query.has('internal'), hidden = topics.filter(t => t.internal).length
      const select = selection(page, topics.filter(t => !t.internal && (mayAll([t], 'alter-configs') || mayAll([t], 'delete'))), t => t.name, 'topic')
      return [
        topics.length > 0 && h('div', { class: 'tools' }, finder(page, 'Find a topic'),
          hidden > 0 && h('label', { class: 'tick' }, h('input', { type: 'checkbox', checked: internal, onchange: e => page.ask({ internal: e.target.checked && 'yes', page: '' }) }), `With ${plural(hidden, 'internal topic')}`),
          select && actions(page, select)),
        hidden === topics.length && !internal ? firstSteps(page) : table(page, {
          name: 'Topics', rows: internal ? topics : topics.filter(t => !t.internal), key: t => t.name, text: t => t.name, noun: 'topic', empty: 'There are no topics.',
          select,
          columns: [
            { title: 'Topic', by: t => t.name, cell: t => [link(home(t.name), named(t.name)), t.copyOf && h('small', ' copy of ', named(t.copyOf))] },
            { title: 'Offsets', number: true, by: t => t.records, cell: t => count(t.records) },
            { title: 'Records/s', number: true, by: t => t.rate, cell: t => h('span', { class: !t.rate && 'muted' }, rate(t.rate)) },
            { title: 'Size', number: true, by: t => t.size, cell: t => bytes(t.size) },
            { title: 'Partitions', number: true, minor: true, by: t => t.partitions, cell: t => count(t.partitions) },
            { title: 'Replicas', number: true, minor: true, by: t => t.replicas, cell: t => count(t.replicas) },
            { title: 'Out of sync', number: true, minor: true, by: t => t.outOfSync, cell: t => h('span', { class: t.offline > 0 ? 'bad' : t.outOfSync > 0 ? 'warn' : 'muted' }, count(t.outOfSync)) },
            { title: 'Retention', minor: true, whole: true, by: t => retention(t), cell: t => retention(t) },
          ],
        }),
        topics.length > hidden && h('p', { class: 'small muted' },
          'Each record has an offset, and so do transaction markers and records that were aborted or compacted. ',
          'The page of a topic counts its records.'),
      ]
    }),
  ],
}

// held describes the data of a topic, for the dialogs that delete it.
export const held = t => [h('strong', recordsOf(t)), ` in ${plural(t.partitions, 'partition')}${t.size === null ? '' : `, ${bytes(t.size)}`}`]

const recordsOf = ({ records, counted, growing }) => records === null ? 'all records'
  : `${growing ? 'about ' : counted === null ? 'up to ' : ''}${plural(counted ?? records, 'record')}`

// withViews adds to a preview the sentences about the views that use the topic.
async function withViews(name, previewing, field) {
  const unknown = failure => [`It is unknown whether views use ${name}. ${failure.message}`]
  const [now, views] = await Promise.all([previewing, get(path('topics', name, 'views')).then(answer => answer[field], unknown)])
  return { ...now, state: { ...now.state, views } }
}

export const affectedViews = t => t.views.map(sentence => h('p', { class: 'warn' }, sentence))

// previewPurge applies to the records that the topic has now.
export async function previewPurge(name) {
  const now = await withViews(name, preview('POST', `${path('topics', name, 'purge')}?count=true`), 'onPurge')
  const partitions = now.state.partitionList.map(p => ({ partition: p.partition, before: p.end }))
  return { ...now, apply: () => now.apply({ partitions }, path('topics', name, 'purge')) }
}

// previewDeletion holds for the records that the topic has now. Once the topic is seen to grow, it holds for later records too.
export async function previewDeletion(name, before, growing = false) {
  growing ||= before?.state?.growing
  const now = await withViews(name, preview('DELETE', path('topics', name) + query({ count: true, growing })), 'onDeletion')
  const ends = ({ state }) => state.partitionList.reduce((sum, p) => sum + p.end, 0)
  const same = !before?.state || before.state.id === now.state.id
  if (growing && !same) return previewDeletion(name)
  if (!growing && before?.state && same && ends(now) > ends(before)) return previewDeletion(name, before, true)
  return { ...now, state: { ...now.state, growing } }
}

const mayAll = (topics, operation) => topics.every(t => may('topics', 'manage', t.name, { operation }))

// unlessRefused ignores the refusal of a dry run, which the change then reports in the topic's row.
function unlessRefused(failure) {
  if (failure.status >= 400 && failure.status < 500) return []
  throw failure
}

const actions = (page, { tools, action, chosen }) => tools(
  mayAll(chosen, 'alter-configs') && action('Configure', {
    fields: field('Settings', area('set', '', { rows: 3, required: true, placeholder: 'retention.ms=86400000' }), 'One name=value per line'),
    confirm: async (topics, { set }) => {
      const change = { set: withUnits(read(set)) }, warnings = []
      for (const t of topics) warnings.push(...await previewSettings(path('topics', t.name, 'configs'), change).catch(unlessRefused))
      return accepted(warnings)
    },
    act: async (t, { set }) => patch(path('topics', t.name, 'configs'), { set: withUnits(read(set)) }),
  }),
  mayAll(chosen, 'delete') && action('Empty', {
    fields: h('p', 'This deletes their records and cannot be undone. The topics, their settings and committed offsets stay.'),
    danger: true, load: t => previewPurge(t.name), about: (_, t) => [held(t), affectedViews(t)],
  }),
  mayAll(chosen, 'delete') && action('Delete', {
    fields: h('p', 'This deletes their records, settings and committed offsets.'),
    load: (t, before) => previewDeletion(t.name, before, t.rate > 0),
    about: async (_, t) => [held(t), affectedViews(t), t.deletionWarning && h('p', { class: 'warn' }, t.deletionWarning), await afterDeletion(t.name, page.signal)],
    danger: true,
  }))

// load shows the names first: offsets, sizes and settings of many topics take a while.
async function load(page, signal) {
  if (!page.data.topics) {
    page.data.topics = await get('/topics?brief=true', signal)
    page.draw()
  }
  return get('/topics', signal)
}

// home is the first page of a topic that the user may see.
const home = name => path('topics', name) + (may('topics', 'read', name) ? '' : '/partitions')

// retention describes how long a topic keeps records.
export function retention({ cleanup, retentionMs }) {
  const time = retentionMs === null ? '–' : retentionMs < 0 ? 'unlimited' : span(retentionMs)
  return !cleanup?.includes('compact') ? time : cleanup.includes('delete') ? `compacted, ${time}` : 'compacted'
}

// clone opens the form for a new topic with the settings of a page's topic. It reloads them, because they may have changed meanwhile.
export async function clone(page) {
  await page.load()
  if (page.signal.aborted || page.failed.topic || page.failed.configs) return
  const { topic: { partitions, replicas }, configs: { configs } } = page.data
  const own = configs.filter(c => c.source === 'topic' && !c.local && c.value !== null)
  if (await create({ partitions, replicas, more: write(Object.fromEntries(own.map(c => [c.name, c.value]))) })) page.go('/topics')
}

// topicConfigs joins the fields of the form with its further settings. An empty field sets nothing.
export function topicConfigs(cleanup, keep = '', more) {
  const configs = withUnits(read(more)), ms = keep.trim() === 'unlimited' ? -1 : readSpan(keep)
  if (keep.trim() !== '' && ms === null) {
    throw new Error(`“${keep}” is not a retention. Write it with a unit, such as 30 days, or write unlimited.`)
  }
  for (const [name, value] of [['cleanup.policy', cleanup], ['retention.ms', String(ms ?? '')]].filter(([, value]) => value)) {
    if ((configs[name] ??= value) !== value) throw new Error(`${name} is ${value} in its field, but ${configs[name]} in More settings. Remove one.`)
  }
  return configs
}

async function create(like = { partitions: '', replicas: '', more: '' }) {
  const done = await dialog({
    title: 'Create topic',
    fields: now => [
      field('Name', input('name', '', { required: true, maxlength: 249, pattern: '[a-zA-Z0-9._\\-]+', title: 'ASCII letters, digits, dots, underscores and hyphens', spellcheck: 'false', autocomplete: 'off' })),
      row(
        field('Partitions', input('partitions', like.partitions, { type: 'number', min: 1, placeholder: 'default' })),
        field('Replicas', input('replicas', like.replicas, { type: 'number', min: 1, placeholder: 'default' }))),
      row(
        field('Cleanup policy', choice('cleanup', '', [['', 'default'], 'delete', 'compact', 'compact,delete'])),
        now.cleanup !== 'compact' &&
          field('Retention', input('keep', '', { placeholder: 'default', autocomplete: 'off' }), '30 days, 12 h or unlimited')),
      field('More settings', area('more', like.more, { rows: like.more ? 6 : 2, placeholder: 'min.insync.replicas=2' }), 'One name=value per line'),
    ],
    button: 'Create',
    act: async ({ name, partitions, replicas, cleanup, keep, more }) => {
      const configs = topicConfigs(cleanup, keep, more)
      await acknowledge(await post('/topics', { name, partitions: Number(partitions) || null, replicas: Number(replicas) || null, configs }))
      say(`Created topic ${name}.`)
    },
  })
  return done
}
