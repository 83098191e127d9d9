// The list of a cluster's findings. The console's API decides what is in it.

import { get, path, post } from './api.js'
import { failedRecordLinks } from './connector_skip.js'
import { choice, dialog, field } from './dialog.js'
import { h } from './dom.js'
import { clock, lasted, time, visible } from './format.js'
import { changer, icon, link, more, named, notice, say, worded } from './parts.js'

const change = changer('cluster', 'manage', undefined, { operation: 'alter-configs' })

const looks = { error: ['bad', 'alarm'], warning: ['warn', 'alarm'], unknown: ['idle', 'unknown'], note: ['idle', 'note'] }

// atOnce is how many findings of one code are shown before the rest is opened.
const atOnce = 3

// findings draws the answer of /api/findings. Those with one code, severity and mute share a box.
export function findings(page, answer) {
  const boxes = [...Map.groupBy(answer.findings, f => `${f.code} ${f.severity} ${'muted_until' in f}`)]
  // A node that has just stopped has only a note, or no finding yet.
  const down = page.data.cluster?.brokers.some(b => !b.online) || page.data.cluster?.controllersDown?.length > 0 ||
    answer.findings.some(f => f.code === 'node.down')
  // A note can need attention too: a stuck group has one until its coordinator raises the warning.
  const calm = !down && answer.findings.length === 0
  return h('div', { class: 'findings' },
    down && answer.findings.every(f => f.severity === 'note') &&
      h('p', { class: 'warn' }, 'A node is down. Start it again, unless it is being restarted.'),
    calm && (answer.hidden > 0 ? h('p', { class: 'small' }, 'There are no findings about the resources that your user may see.')
      : h('p', { class: 'well' }, icon('tick'), 'Nothing needs attention.')),
    boxes.length > 0 && h('ul', { class: 'attention' }, boxes.map(([key, all]) => box(page, answer, key, all))))
}

function box(page, answer, key, all) {
  const [first] = all, [grade, mark] = looks[first.severity], rest = all.slice(atOnce)
  const shared = all.every(f => f.remedy === first.remedy && !connectorOf(page, f)?.cause)
  const lines = some => some.map(f => line(page, answer, f, !shared && (connectorError(page, f) || remedy(f))))
  return h('li', { key, class: `is-${first.muted_until ? 'idle' : grade}` }, icon(mark), h('div',
    h('p', { class: 'code' }, h('strong', first.severity), h('code', first.code), first.muted_until && h('strong', 'muted')),
    lines(all.slice(0, atOnce)),
    rest.length > 0 && more(`${rest.reduce((n, f) => n + f.count, 0)} more`, lines(rest)),
    shared && remedy(first)))
}

const line = (page, answer, f, below) => h('div', { class: 'finding', key: f.subject },
  h('p', worded(sentence(f))),
  h('p', { class: 'small about' }, subject(page, f),
    f.since && h('span', { title: time(Date.parse(f.since)) }, `for ${lasted(Date.now() - Date.parse(f.since))}`),
    f.muted_until && h('span', mutedUntil(Date.parse(f.muted_until))),
    muting(page, answer, f)),
  below)

const remedy = f => f.remedy && h('p', { class: 'remedy' }, worded(f.remedy))

// connectorName returns the name of the connector that a finding is about, if any.
export const connectorName = f => namesIn(f.subject).get('connector')

// connectorOf returns the connector of a finding, with the address of its page. A name that several Connect clusters have is ambiguous.
function connectorOf(page, f) {
  const name = connectorName(f)
  const matches = (page.data.connectors ?? []).flatMap(({ worker, connectors = [] }) =>
    connectors.filter(c => c.name === name).map(c => ({ ...c, address: path('connectors', worker, c.name) })))
  return matches.length === 1 ? matches[0] : undefined
}

// connectorError shows the error of a connector that has failed or retries. It replaces the remedy, which names the command that prints it.
function connectorError(page, f) {
  const connector = ['connector.failed', 'connector.stalled'].includes(f.code) && connectorOf(page, f)
  return connector?.cause && [
    !f.text.includes(connector.cause) && h('p', { class: 'cause' }, visible(connector.cause)),
    h('p', { class: 'tools' }, failedRecordLinks(connector).slice(0, atOnce), link(connector.address, 'Open the connector')),
  ]
}

// sentence returns the text with a full stop, and with a capital unless it begins with a name.
const sentence = ({ text, subject }) => text.replace(/(?<![.!?])$/, '.')
  .replace(/^[a-z]+(?= )/, word => [...namesIn(subject).values()].includes(word) ? word : word[0].toUpperCase() + word.slice(1))

// A temporary mute lasts 30 days at most.
const mutedUntil = ms => ms - Date.now() > 365 * 24 * hour * 1000 ? 'muted permanently' : `muted until ${day(ms)}`

const day = ms => time(ms).slice(0, 10) === time(Date.now()).slice(0, 10) ? clock(ms) : time(ms, 'minute')

// The page of each noun in a subject, the most specific first.
const pages = {
  group: name => path('groups', name),
  connector: () => '/connectors',
  link: () => '/links',
  mirror: () => '/flows',
  backup: () => '/backup',
  topic: name => path('topics', name, 'partitions'),
  node: () => '/brokers',
}

// subject shows the nouns and names of a subject, as a link if one of them has a page.
function subject(page, f) {
  if (f.subject === '') return null
  const names = namesIn(f.subject)
  const text = [...names].map(([noun, name], i) => [i > 0 && ', ', noun, ' ', named(name)])
  const noun = Object.keys(pages).find(noun => concerns(f, noun) !== undefined), connector = connectorOf(page, f)
  if (connector) return link(connector.address, text)
  return noun ? link(pages[noun](names.get(noun)), text) : h('span', text)
}

// concerns returns the name that a finding has for a noun. A mirror or a backup that has stopped is a service named NOUN/NAME.
function concerns(f, noun) {
  const names = namesIn(f.subject), service = names.get('service')
  return names.get(noun) ?? (service?.startsWith(`${noun}/`) ? service.slice(noun.length + 1) : undefined)
}

export const loadFindings = signal => get('/findings', signal)

// findingsAbout returns the findings of the overview about mirrors, links or backups, or about one of them.
export const findingsAbout = (page, noun, name) => page.failed.findings ? []
  : page.data.findings?.findings.filter(f => concerns(f, noun) !== undefined && (name === undefined || concerns(f, noun) === name)) ?? []

// findingNotices shows them, or says that they are unknown.
export const findingNotices = (page, noun, name) => page.failed.findings
  ? notice('warn', `The findings about the ${noun} are unknown. ${page.failed.findings.message}`)
  : findingsAbout(page, noun, name).map(f => notice(f.severity === 'error' ? 'bad' : 'warn', worded(sentence(f))))

// namesIn returns the names of a subject by their nouns.
function namesIn(subject) {
  const parts = subject.split('/').map(unescaped)
  return new Map(parts.flatMap((noun, i) => i % 2 ? [] : [[noun, parts[i + 1] ?? '']]))
}

function unescaped(part) {
  try {
    return decodeURIComponent(part)
  } catch { // a service may send any subject
    return part
  }
}

const covers = (mute, f) => mute.code === f.code &&
  (mute.subject === '' || `${f.subject}/`.startsWith(mute.subject.endsWith('*') ? mute.subject.slice(0, -1) : `${mute.subject}/`))

function muting(page, { mutes, mutable }, f) {
  if (!mutable) return null
  const then = act => async () => { if (await act()) await page.load('findings') }
  if (!f.muted_until) return f.severity !== 'note' && change('Mute', then(() => mute(f)), { class: 'quiet' })
  const own = mutes.filter(m => covers(m, f))
  return own.length > 0 && change('Unmute', then(() => unmute(own)), { class: 'quiet' })
}

const hour = 3600

const mute = f => dialog({
  title: ['Mute ', h('code', f.code)],
  fields: () => [
    h('p', 'A muted finding stays in the list, and is left out of alerts and exit codes. The mute ends early if the finding gets worse.'),
    f.subject !== '' && field('Applies to', choice('subject', f.subject, [[f.subject, unescaped(f.subject)], ['', 'all subjects']])),
    field('For', choice('seconds', 4 * hour, [[hour, '1 hour'], [4 * hour, '4 hours'], [24 * hour, '1 day'], [7 * 24 * hour, '7 days'], [30 * 24 * hour, '30 days']])),
  ],
  button: 'Mute it',
  act: async ({ subject = '', seconds }) => { await post('/findings/mute', { code: f.code, subject, seconds: Number(seconds) }) },
})

async function unmute(mutes) {
  try {
    for (const m of mutes) await post('/findings/unmute', m)
  } catch (e) {
    say(e.message)
  }
  return true
}
