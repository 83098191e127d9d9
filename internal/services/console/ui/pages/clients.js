// The clients of the brokers, with what each writes and reads. A client chooses its id, so the id goes through named.

import { get, path } from '../api.js'
import { h } from '../dom.js'
import { bytes, count, lasted, time } from '../format.js'
import { heading, link, named, nothing, notice } from '../parts.js'
import { finder, table } from '../table.js'

export default {
  title: 'Clients',
  every: 5_000,
  loads: () => ({ clients: signal => get('/clients', signal) }),
  draw: page => [
    heading('Clients'),
    page.part('clients', census => census.supported ? list(page, census)
      : nothing('The brokers do not report their clients: Apache Kafka and earlier releases of Millrace keep no such list.')),
  ],
}

const refused = c => c.oldVersions.some(v => v.refused)

// A refused client never has a connection, and it is the one that an operator looks for.
const usual = c => !c.node && (c.connections > 0 || refused(c))

function list(page, { clients, gaps, since, now }) {
  const all = page.query.has('all'), others = clients.filter(c => !usual(c)).length
  const wanted = page.query.get('find')?.trim().toLowerCase()
  const age = c => Date.parse(now) - Date.parse(c.lastUse)
  return [
    gaps.length > 0 && notice('warn', gaps.join(' ')),
    h('div', { class: 'tools' }, finder(page, 'Find a client, an address or a topic'),
      others > 0 && h('label', { class: 'tick' },
        h('input', { type: 'checkbox', checked: all, onchange: e => page.ask({ all: e.target.checked && 'yes', page: '' }) }),
        `With ${count(others)} more: nodes, and disconnected clients`)),
    h('div', { class: 'clients' }, table(page, {
      name: 'Clients', rows: all || wanted ? clients : clients.filter(usual), noun: 'client', empty: 'No client is connected.',
      key: c => JSON.stringify([c.clientId, c.address, c.user, c.software, c.version, c.listener]),
      text: c => [c.clientId, c.address, c.user, c.software, c.version, old(c), throttled(c), ...c.topics.map(t => t.topic)].join(' '),
      columns: [
        { title: 'Client', by: c => c.clientId, cell: client },
        { title: 'From', by: c => c.address, cell: c => [named(c.address), below(user(c))] },
        { title: 'Writes', minor: true, by: c => writes(c)[0]?.topic, cell: c => topics(c, writes(c), wanted) },
        { title: 'Reads', minor: true, by: c => reads(c)[0]?.topic, cell: c => topics(c, reads(c), wanted) },
        { title: 'Written/s', number: true, minor: true, by: c => c.writeRate, cell: c => rate(c.writeRate) },
        { title: 'Read/s', number: true, minor: true, by: c => c.readRate, cell: c => rate(c.readRate) },
        { title: 'Connections', number: true, minor: true, by: c => c.connections, cell: c => h('span', { class: !c.connections && 'muted' }, count(c.connections)) },
        { title: 'Last use', number: true, by: age, cell: c => h('span', { title: time(Date.parse(c.lastUse)) }, `${lasted(age(c))} ago`) },
      ],
    })),
    h('p', { class: 'nothing' }, `The brokers have tracked their clients since ${time(Date.parse(since), 'minute')}. Rates are those of the last 15 to 20 seconds.`),
  ]
}

const below = (...content) => h('div', h('small', { class: 'muted' }, content))

const user = c => c.user === 'User:ANONYMOUS' ? 'no login' : named(c.user.replace(/^User:/, ''))

const old = c => c.oldVersions.length === 0 ? ''
  : `${refused(c) ? 'Refused, old' : 'Old'} protocol: ${c.oldVersions.map(v => `${v.api}\u00a0v${v.version}`).join(', ')}`

const throttled = c => c.throttledMs > 0 ? `Throttled by a quota for ${lasted(c.throttledMs)}, last at ${time(Date.parse(c.lastThrottled), 'second')}` : ''

const client = c => [
  named(c.clientId),
  below(c.node ? 'a node of the cluster' : c.software ? named(`${c.software} ${c.version}`) : 'unnamed software'),
  old(c) && h('div', h('small', { class: refused(c) ? 'bad' : 'warn' }, old(c))),
  c.throttledMs > 0 && h('div', h('small', { class: 'warn' }, throttled(c))),
]

const writes = c => c.topics.filter(t => t.lastWrite).sort((a, b) => b.writeRate - a.writeRate)
const reads = c => c.topics.filter(t => t.lastPoll || t.lastRead).sort((a, b) => b.readRate - a.readRate)

const rate = n => h('span', { class: !n && 'muted' }, bytes(n))

const topicsShown = 2

// topics names those that the search finds, then the busiest. The others are behind a line that opens.
function topics(c, all, wanted) {
  const found = t => Boolean(wanted) && t.topic.toLowerCase().includes(wanted)
  const lines = [...all.filter(found), ...all.filter(t => !found(t))].map(t => h('div', link(path('topics', t.topic), named(t.topic))))
  const shown = lines.length > topicsShown + 1 ? topicsShown : lines.length
  return [
    lines.slice(0, shown),
    shown < lines.length && h('details', { class: 'more' }, h('summary', `${count(lines.length - shown)} more`), lines.slice(shown)),
    c.moreTopics ? below('maybe more') : lines.length === 0 && h('span', { class: 'muted' }, '–'),
  ]
}
