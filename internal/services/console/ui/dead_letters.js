// The dead letters of a share group, and their way back.

import { path, post } from './api.js'
import { h } from './dom.js'
import { count, plural, time, visible } from './format.js'
import { changer, link, named, notice, section } from './parts.js'
import { glimpse } from './record.js'
import { aclsAllow, may } from './session.js'
import { table } from './table.js'
import { watch } from './transfer.js'

const dead = ({ dead, complete }) => `${complete ? '' : 'At least '}${plural(dead, 'dead letter')}`

// lettersNotice stands at the top of a group's page.
export const lettersNotice = letters => letters?.dead > 0 &&
  notice('warn', h('strong', `${dead(letters)}. `), 'The group failed to process these records, and they have not been sent back to their topics.')

export function lettersSection(page) {
  if (!page.failed.letters && !page.data.letters?.topic) return false
  return section('Dead letters', page.part('letters', ({ topic, internal, letters, ...all }) => {
    const receipts = internal || ['read', 'write'].every(level => aclsAllow('topics', level, `${topic}.receipts`))
    const change = (...control) => receipts && changer('groups', 'manage', page.params.group)(...control)
    const writable = letters.length > 0 ? letters.some(l => may('topics', 'write', l.topic)) : may('topics', 'write')
    return [
      all.problems.map(text => notice('warn', text)),
      h('div', { class: 'tools' },
        h('span', { class: 'muted' }, dead(all), !internal && [' in ', link(path('topics', topic), named(topic))], all.resent > 0 && `; ${count(all.resent)} sent back`,
          all.dead > letters.length && `. The list has ${count(letters.length)}`, '.'),
        h('span', { class: 'push' }), (all.dead > 0 || !all.complete) && writable && change('Send all back', () => sendBack(page))),
      letters.length > 0 && table(page, {
        name: 'Dead letters', id: 'letters.', rows: letters, key: l => l.record, noun: 'dead letter',
        columns: [
          { title: 'Time', minor: true, whole: true, by: l => l.timestamp, cell: l => time(l.timestamp, 'second') },
          { title: 'Record', whole: true, minor: true, cell: l => l.record },
          { title: 'Origin', whole: true, by: l => l.offset,
            cell: l => link(path('topics', l.topic, 'records', l.partition, l.offset), named(l.topic), ` ${l.partition}/${l.offset}`) },
          { title: 'Cause', whole: true, by: l => l.cause, cell: l => visible(l.cause) },
          { title: 'Deliveries', number: true, minor: true, by: l => l.deliveries, cell: l => count(l.deliveries) },
          { title: 'Value', fill: true, minor: true, cell: l => l.value ? h('span', { class: 'mono' }, glimpse(l.value)) : h('span', { class: 'muted' }, '–') },
          { title: 'Action', whole: true,
            cell: l => may('topics', 'write', l.topic) && change('Send back', () => sendBack(page, [l.record]), { class: 'quiet' }) },
        ],
      }),
    ]
  }))
}

async function sendBack(page, records) {
  const title = ['Send dead letters of ', named(page.params.group), ' back']
  const send = body => post(path('groups', page.params.group, 'resend'), { records, ...body })
  const trial = await send({ dryRun: true }).catch(error => ({ state: 'failed', error, written: 0 }))
  const t = await watch(title, trial,
    t => `This would write ${plural(t.written, 'record')} to their partitions again.`,
    { label: t => `Send ${plural(t.written, 'record')} back`, act: () => send({ preview: trial.id }) })
  if (t) await watch(title, t, t => `Sent ${plural(t.written, 'record')} back.`)
  page.load()
}
