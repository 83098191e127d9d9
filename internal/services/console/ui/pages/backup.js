// The backup: which times can be restored, what is wrong with it, and the deleted topics that it still has.

import { get, path } from '../api.js'
import { h } from '../dom.js'
import { findingNotices, loadFindings } from '../findings.js'
import { bytes, clock, count, lasted, plural, span, time, visible } from '../format.js'
import { copier, facts, heading, named, nothing, notice, numbers, section, worded } from '../parts.js'
import { table } from '../table.js'

const oldFrom = 300_000 // as in the alert MillraceBackupOld

const promises = { exact: 'all transactions are complete', loose: 'the last transactions may be incomplete', partial: 'records may be missing' }

export default {
  title: 'Backup',
  every: { backup: 10_000, findings: 3_000 },
  loads: () => ({ backup: signal => get('/backup', signal), findings: loadFindings }),
  draw: page => [
    heading('Backup'),
    findingNotices(page, 'backup'),
    page.part('backup', b => b.configured
      ? [problems(b), b.newest && [totals(b), about(b), section('Deleted topics', deleted(page, b))]]
      : nothing(worded('The console knows of no backup. Start one with `millrace up --backup LOCATION`, or set `backup.url` in its properties.'))),
  ],
}

const second = ms => time(ms, 'second')
const isOld = (b, point) => !point || b.asOf - point.time > oldFrom
const age = (b, point) => lasted(b.asOf - point.time)

function problems(b) {
  const { faults = [], reasons = [], warnings = [], missed } = b.details ?? {}
  const each = (grade, label, texts) => texts.map(text => notice(grade, h('strong', label), ' ', worded(visible(text))))
  return [
    !b.newest ? notice('bad', 'The backup has no restore point, so nothing can be restored.')
      : isOld(b, b.newest) ? notice('bad', `The newest restore point is ${age(b, b.newest)} old. Check that the backup runs and reaches its store.`)
        : isOld(b, b.loose) && notice('bad', 'The recent restore points are partial: records may be missing.'),
    each('bad', 'Damaged:', faults), each('warn', 'Not exact:', reasons), each('warn', 'Warning:', warnings),
    missed > 0 && notice('warn', `The cluster deleted ${plural(missed, 'record')} before the backup could copy them.`),
    !b.details && (b.damaged || b.warned) && notice(b.damaged ? 'bad' : 'warn',
      `The backup ${b.damaged ? 'is damaged' : 'has warnings'}. A user who may view the whole cluster sees the details.`),
  ]
}

// states has the word, the remark and the grade for each state of a service that reports to the cluster.
const states = {
  reporting: ['running', 'it reports to the cluster'],
  stopped: ['stopped', 'cleanly', 'bad'],
  silent: ['not running', 'or it cannot reach the cluster', 'bad'],
  awaited: ['unknown', 'the active controller is new'],
}

const totals = b => numbers(
  ['State', ...states[b.state] ?? ['unknown', 'the cluster has no report of it']],
  ['Newest restore point', `${age(b, b.newest)} old`, `checked at ${clock(b.asOf, true)}`, isOld(b, b.newest) && 'bad'],
  ['Kind', b.newest.kind, promises[b.newest.kind], b.newest.kind === 'partial' && 'bad'],
  b.details && ['Size', bytes(b.details.bytes), 'of all restore points'])

const about = ({ oldest, exact, loose, keepMs, details }) => section('Restorable', facts(
  ['From', second(oldest?.time)], ['Newest exact restore point', exact ? second(exact.time) : 'none'],
  loose?.kind === 'loose' && ['Newest loose restore point', second(loose.time)], ['Kept for', span(keepMs)],
  details && ['Topics', count(details.topics)], details && ['Groups', count(details.groups)],
  details?.objectLockMs > 0 && ['Object Lock', span(details.objectLockMs)], details && ['Location', named(details.location)]))

const deleted = (page, b) => table(page, {
  name: 'Deleted topics', rows: b.deleted, key: t => t.name, noun: 'topic', empty: 'The backup has no deleted topic.',
  columns: [
    { title: 'Topic', by: t => t.name, cell: t => [named(t.name), t.exists && h('small', ' exists again')] },
    { title: 'Deleted', whole: true, minor: true, by: t => t.time, cell: t => second(t.time) },
    { title: 'To restore it', cell: t => [h('code', undelete(b, t)), ' ', copier(() => undelete(b, t))] },
  ],
})

const quoted = word => /^[\w./:=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`

// undelete returns the command that brings a topic back.
function undelete({ details }, { name, exists }) {
  const flags = [...details ? ['--from', details.location] : [], ...exists ? ['--as', `${name.slice(0, 240)}-restored`] : []]
  return ['millrace', 'topic', 'undelete', ...name.startsWith('-') ? [...flags, '--', name] : [name, ...flags]].map(quoted).join(' ')
}

// afterDeletion says what the backup could bring back of a topic.
export async function afterDeletion(name, signal) {
  try {
    const [b, { point }] = await Promise.all([get('/backup', signal), get(path('topics', name, 'backup'), signal)])
    if (!b.configured) return h('p', 'The console knows of no backup. Without one, this cannot be undone.')
    if (!point) return notice('bad', 'The newest restore point of the backup lacks this topic, so expect to lose it permanently.')
    if (b.damaged) return notice('bad', 'The backup is damaged, and may be unable to restore this topic.')
    if (point.kind === 'partial') return notice('bad', 'The backup is behind, and may have only a part of this topic.')
    const has = `The backup has this topic as of ${second(point.time)}; later records may be lost.`
    return [isOld(b, point) ? notice('bad', has) : h('p', has),
      h('p', `For ${span(b.keepMs)}, this command restores it: `, h('code', undelete(b, { name })))]
  } catch (e) {
    return notice('bad', `${e.message} Without a backup, this cannot be undone.`)
  }
}
