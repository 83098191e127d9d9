// Links: the copies of topics of other clusters, how far they are, and their promotion.

import { get, path, post, preview, query } from '../api.js'
import { changeDialog } from '../change.js'
import { area, dialog, field, input, nameInput, tick } from '../dialog.js'
import { h } from '../dom.js'
import { findingNotices, loadFindings } from '../findings.js'
import { count, lasted, plural } from '../format.js'
import { changer, facts, heading, link, loading, menu, named, nothing, notice, problem, say, state, worded } from '../parts.js'
import { read } from '../properties.js'
import { may } from '../session.js'
import { finder, table } from '../table.js'
import { accepted } from '../warnings.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter-configs' })

// An action on a whole link also needs its permission on all topics.
const onAll = level => (...control) => may('topics', level, '*') && change(...control)
const changeAll = onAll('manage')

export default {
  title: 'Links',
  every: 3_000,
  loads: () => ({ links: signal => get('/links', signal), findings: loadFindings }),
  draw: page => [
    heading('Links', page.data.links?.supported && changeAll('Create link', () => create(page), { class: 'main' })),
    page.data.links?.links.length > 0 && findingNotices(page, 'link'),
    page.part('links', ({ supported, links }) => !supported ? nothing('This cluster has no links: it is Apache Kafka, or an earlier Millrace.')
      : links.length === 0 ? nothing('There are no links. A link copies topics of another Kafka with the same offsets.')
        : links.map(l => one(page, l))),
  ],
}

const grades = { copying: 'good', opening: 'busy', closing: 'busy', restarting: 'busy', paused: 'idle', waiting: 'busy', stopped: 'bad', 'not copied': 'bad' }

const isCopy = t => t.state !== 'not copied'

function one(page, l) {
  const copies = l.topics.filter(isCopy), troubled = l.groups.filter(g => g.note)
  return h('section', { key: l.link },
    h('div', { class: 'heading' }, h('h2', named(l.link)), h('div', { class: 'actions' },
      copies.length > 0 && changeAll('Promote all', () => promote(page, l, [])),
      menu(
        copies.length > 0 && onAll('view')('Verify all', () => verify(l, [])),
        l.paused ? changeAll('Resume the link', () => act(page, l, 'resume', [], 'Resumed')) : changeAll('Pause the link', () => act(page, l, 'pause', [], 'Paused')),
        may('topics', 'manage') && change('Link topics back', () => back(page, l)),
        change('Delete the link', () => drop(page, l), { class: 'danger' })))),
    l.trouble && notice('bad', worded(l.trouble)),
    facts(['Source', named(l.source)], l.paused && ['State', state('paused', 'idle')], l.topicPatterns && ['Topics', named(l.topicPatterns)],
      l.groupPatterns && ['Groups', named(l.groupPatterns)], l.left.length > 0 && ['Promoted or deleted', plural(l.left.length, 'topic')]),
    l.topics.length > 10 && h('div', { class: 'tools' }, finder(page, 'Find a topic', `${l.link}.`)),
    topics(page, l),
    troubled.slice(0, 10).map(g => notice('warn', 'Group ', link(path('groups', g.group), named(g.group)), ': ', worded(g.note))),
    l.refusedWriters.slice(0, 10).map(w => notice('warn', 'The client ', named(w.client), ' at ', named(w.host), ' tries to write to the copy ', named(w.topic), '.')))
}

// A copy that does not copy knows the end of its source only as of its last fetch.
const behind = t => !isCopy(t) ? '–' : t.behind === null || t.behind === 0 && t.state !== 'copying' ? 'unknown'
  : [t.state !== 'copying' && 'at least ', count(t.behind), t.behindMs >= 1000 && `, ${lasted(t.behindMs)}`]

const topics = (page, l) => table(page, {
  name: `Copies of ${l.link}`, id: `${l.link}.`, rows: l.topics, key: t => t.topic, text: t => t.topic, noun: 'topic', empty: 'The link copies no topic.',
  columns: [
    { title: 'Topic', by: t => t.topic, cell: t => isCopy(t) ? link(path('topics', t.topic), named(t.topic)) : named(t.topic) },
    { title: 'State', by: t => t.state, cell: t => [state(t.state, grades[t.state]), t.note && h('div', { class: 'small muted' }, worded(t.note))] },
    { title: 'Partitions', number: true, minor: true, by: t => t.partitions, cell: t => isCopy(t) ? count(t.partitions) : '–' },
    { title: 'Behind', number: true, by: t => t.behind, cell: behind },
    { title: 'Groups', number: true, minor: true, by: t => t.groups, cell: t => isCopy(t) ? count(t.groups) : '–' },
    { title: '', number: true, cell: t => isCopy(t) && may('topics', 'manage', t.topic) && buttons(page, l, t) },
  ],
})

function buttons(page, l, t) {
  const quiet = (label, onclick, grade = '') => change(label, onclick, { class: `quiet ${grade}`, 'aria-label': `${label} ${t.topic}` })
  return h('div', { class: 'actions' },
    t.cut > 0 && quiet('Truncate', () => cut(page, l, t), 'danger'),
    t.state === 'stopped' ? quiet('Restart', () => restart(page, l, t), 'danger') : !l.paused && (t.state === 'paused'
      ? quiet('Resume', () => act(page, l, 'resume', [t.topic], 'Resumed')) : quiet('Pause', () => act(page, l, 'pause', [t.topic], 'Paused'))),
    quiet('Verify', () => verify(l, [t.topic])),
    quiet('Promote', () => promote(page, l, [t.topic])))
}

const send = (l, what, body) => post(path('links', l.link, what), body)

const previewOf = (l, what, topic) => preview('POST', path('links', l.link, what) + query({ topic }))

async function act(page, l, what, topics, did) {
  await send(l, what, { topics }).then(() => say(`${did} ${topics[0] ?? l.link}.`), e => say(e.message))
  page.load()
}

// later returns the fields of a dialog that shows the answer to a request.
function later(request, draw) {
  let answer, failure, asked
  return (values, redraw) => {
    asked ??= request().then(a => { answer = a }, e => { failure = e }).then(redraw)
    return failure ? problem(failure) : answer ? draw(answer, values) : loading()
  }
}

// Those that block come first, so that no number of notes hides them.
const findings = all => [...all].sort((a, b) => b.blocks - a.blocks).slice(0, 30)
  .map(f => notice(f.blocks ? 'bad' : 'warn', f.topic && [h('strong', named(f.topic)), ': '], worded(f.text)))
  .concat(all.length > 30 ? [h('p', `And ${count(all.length - 30)} more.`)] : [])

// waivers has the label of the option for each flag of `millrace link promote`.
const waivers = {
  '--ignore-schemas': 'Promote even if schema ids mean other schemas in the registry of this cluster',
  '--ignore-members': 'Do not wait for groups that have members at the source',
  '--ignore-groups': 'Promote without the offsets of groups that the link does not replicate',
  '--ignore-producer-ids': 'The producers that shared an id with the source were restarted',
  '--ignore-unchecked': 'Promote although a kind of state could not be checked',
  '--force': 'The source is lost: do not wait, and accept the loss of unreplicated records',
}

// withOptions names the dialog's options in a sentence that was written for that command. Other commands stay as they are.
export const withOptions = text => text.replace(/`millrace link promote (--[a-z-]+)`|`[^`]*`|--[a-z-]+/g, (found, flag = found) =>
  flag in waivers ? `the option “${waivers[flag]}”` : found)

async function promote(page, l, topics) {
  let plan
  const done = await changeDialog({
    load: () => {
      plan = later(() => send(l, 'promote', { topics, dryRun: true }), p => [
        p.ready && notice('good', `Ready: ${plural(p.partitions, 'partition')}, ${plural(p.groups, 'group')}.`),
        findings(p.findings.map(f => ({ ...f, text: withOptions(f.text) })))])
      return previewOf(l, 'promote', topics[0])
    },
    wide: true,
    title: ['Promote ', topics.length > 0 ? named(topics[0]) : ['all copies of ', named(l.link)]],
    fields: (_, values, redraw) => [
      h('p', 'Replication stops, and this cluster accepts writes. Stop the producers and consumers at the source first.'),
      h('div', { class: 'fields', key: 'plan' }, plan(values, redraw)),
      Object.entries(waivers).map(([flag, label]) => tick(flag, label, false)),
    ],
    button: 'Promote',
    act: (now, given) => now.apply({
      topics, ignoreMembers: '--ignore-members' in given, ignoreGroups: '--ignore-groups' in given, ignoreSchemas: '--ignore-schemas' in given,
      ignoreProducerIds: '--ignore-producer-ids' in given, ignoreUnchecked: '--ignore-unchecked' in given, force: '--force' in given,
    }).catch(e => { throw Object.assign(e, { message: withOptions(e.message) }) }),
  })
  page.load()
  if (!done) return
  const incomplete = done.findings.some(f => f.blocks)
  if (!incomplete) say(`Promoted ${plural(done.topics.length, 'topic')} with ${plural(done.groups, 'group')}.`)
  if (done.findings.length === 0) return
  await dialog({
    wide: true,
    title: incomplete ? 'Promoted, but records may be missing' : 'Promoted',
    fields: () => [
      incomplete && h('p', worded(`Stop the source's producers, and keep its topics. \`millrace link verify ${l.link}\` names the records.`)),
      findings(done.findings.map(f => ({ ...f, text: withOptions(f.text) })))],
  })
}

const verify = (l, topics) => dialog({
  wide: true,
  title: ['Compare with ', named(l.link)],
  fields: later(() => send(l, 'check', { topics }), answer => [findings(answer.findings), answer.topics.map(v => v.differences.length === 0
    ? notice(v.uncopied > 0 ? 'warn' : 'good', h('strong', named(v.topic)),
      `: ${plural(v.records, 'record')} in ${plural(v.partitions, 'partition')} are the same.`,
      v.uncopied > 0 && ` The source has ${plural(v.uncopied, 'more offset')} that the copy lacks.`)
    : v.differences.map(d => notice('bad', h('strong', named(v.topic)), `, partition ${d.partition}, offsets ${d.first} to ${d.last}: ${d.what}.`)))]),
})

async function cut(page, l, { topic }) {
  await changeDialog({
    title: ['Truncate ', named(topic)],
    load: () => previewOf(l, 'resume', topic),
    fields: ({ topics: [t] }) => h('p', !(t.cut > 0) ? 'The copy no longer has records that the source lacks.'
      : `This deletes up to ${plural(t.cut, 'record')} of each partition. The source lacks them, so they may be the last copy.`),
    button: ({ topics: [t] }) => t.cut > 0 && 'Delete and resume', danger: true, type: topic,
    act: now => now.apply({ topics: [topic], cut: now.state.topics[0].cut }),
  })
  page.load()
}

async function restart(page, l, { topic }) {
  await changeDialog({
    title: ['Re-replicate ', named(topic)],
    load: () => previewOf(l, 'restart', topic),
    fields: ({ topics: [t] }) => h('p', t.state === 'stopped' ? 'This deletes all records of the copy, and copies what the source has now.'
      : `The copy is no longer stopped: it is ${t.state}.`),
    button: ({ topics: [t] }) => t.state === 'stopped' && 'Delete and copy', danger: true, type: topic,
    act: now => now.apply({ topics: [topic] }),
  })
  page.load()
}

// back checks the plan again, because the request has one limit for all topics, up to which each of them could lose records.
async function back(page, l) {
  const load = async () => ({ state: (await send(l, 'back', { dryRun: true })).topics })
  await changeDialog({
    wide: true, load,
    title: ['Link topics back to ', named(l.link)],
    fields: topics => [
      h('p', 'These topics have a copy there. The ones that you choose become read-only here, and replicate from that copy.'),
      topics.map(t => tick(t.topic,
        [named(t.topic), t.lost > 0 && h('strong', ` deletes ${plural(t.lost, 'record')} that only this cluster has`)], false)),
    ],
    button: 'Link back', danger: true,
    act: async ({ state }, given) => {
      const chosen = state.filter(t => Object.hasOwn(given, t.topic))
      if (chosen.length === 0) throw new Error('Select at least one topic.')
      const now = (await load()).state
      if (chosen.some(t => now.find(other => other.topic === t.topic)?.lost !== t.lost)) {
        throw Object.assign(new Error('A topic has changed since the preview, so nothing was done.'), { code: 'CHANGED' })
      }
      return send(l, 'back', { topics: chosen.map(t => t.topic), cut: Math.max(...chosen.map(t => t.cut)) })
    },
  })
  page.load()
}

async function drop(page, l) {
  await changeDialog({
    title: ['Delete the link ', named(l.link)],
    load: () => preview('DELETE', path('links', l.link)),
    fields: ({ source }) => h('p', 'This deletes the link and its credentials for ', named(source),
      ', but no topic. Its copies must be promoted or deleted first.'),
    button: 'Delete link', danger: true,
  })
  page.load()
}

async function create(page) {
  const plain = { autocomplete: 'off', spellcheck: 'false' }
  const done = await dialog({
    wide: true,
    title: 'Create a link',
    fields: () => [
      field('Name', nameInput('name', { required: true })),
      field('Brokers of the source', input('from', '', { ...plain, required: true, placeholder: 'kafka-1:9092' })),
      field('Topics', input('topics', '', { ...plain, placeholder: 'orders.*,_schemas' }), 'Comma-separated regular expressions that each match a whole name.'),
      field('Groups', input('groups', '', { ...plain, placeholder: '.*' }), 'The groups whose offsets are copied.'),
      field('More settings', area('more', '', { placeholder: 'security.protocol=SASL_SSL' }), 'security.protocol, sasl.* and ssl.* of Kafka’s clients, with certificates as PEM text.'),
    ],
    button: 'Create link',
    act: async ({ name, from, topics, groups, more }, isOpen) => {
      const config = { ...read(more), 'bootstrap.servers': from, ...topics && { 'link.topics': topics }, ...groups && { 'link.groups': groups } }
      const { warnings = [] } = await post('/links', { name, config, dryRun: true })
      return await accepted(warnings, 'Create anyway') && isOpen() && post('/links', { name, config })
    },
  })
  if (done?.ignored.length > 0) say(`Ignored, as they have no effect on a link: ${done.ignored.join(', ')}.`)
  page.load()
}
