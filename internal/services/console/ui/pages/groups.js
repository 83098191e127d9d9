// All consumer groups, with their condition and their lag.

import { get, path } from '../api.js'
import { h } from '../dom.js'
import { count, plural, rate } from '../format.js'
import { heading, link, named, state } from '../parts.js'
import { finder, table } from '../table.js'

export default {
  title: 'Groups',
  every: 3_000,
  loads: () => ({ groups: signal => get('/groups', signal) }),
  draw: page => [heading('Groups'), page.part('groups', ({ groups }) => groupTable(page, groups, 'There are no consumer groups.'))],
}

export const groupTable = (page, groups, empty) => [
  groups.length > 0 && h('div', { class: 'tools' }, finder(page, 'Find a group, a topic or a condition')),
  table(page, {
    name: 'Groups', rows: groups, key: g => g.name, text: g => `${g.name} ${g.state} ${g.type} ${g.finding?.condition ?? ''} ${g.topics.join(' ')}`, noun: 'group', empty,
    columns: [
      { title: 'Group', by: g => g.name, cell: g => link(path('groups', g.name), named(g.name)) },
      { title: 'Condition', whole: true, by: g => g.finding && Object.keys(conditions).indexOf(g.finding.condition), cell: condition },
      ...lagColumns(groups, g => g.committedLag),
      { title: 'Records/s', number: true, minor: true, by: g => g.rate, cell: g => h('span', { class: !g.rate && 'muted' }, rate(g.rate)) },
      { title: 'Members', number: true, minor: true, by: g => g.members, cell: g => count(g.members) },
      { title: 'Topics', minor: true, by: g => g.topics[0], cell: topics },
      { title: 'Type', minor: true, whole: true, by: g => g.type, cell: g => g.protocol && g.protocol !== 'consumer' && g.protocol !== g.type ? `${g.type}, ${g.protocol}` : g.type },
    ],
  }),
]

const topics = ({ topics }) => topics.length === 0 ? '–' : [link(path('topics', topics[0]), named(topics[0])), topics.length > 1 && ` and ${topics.length - 1} more`]

// conditions has the mark of each condition of a group, the worst first.
export const conditions = {
  stuck: 'bad', rebalancing: 'bad', 'losing records': 'bad', 'out of range': 'bad', 'falling behind': 'busy', 'not read': 'idle',
  reading: 'good', 'up to date': 'good',
}

const states = { stable: 'good', empty: 'idle', dead: 'bad' } // all others are steps of a rebalance

// condition shows how a group does. A group without lag, such as one of Connect workers, has only its state.
// A lag of one offset may be a record or the marker of a transaction; only the group's page finds out.
export const condition = ({ finding, state: word, committedLag, members }) => finding?.condition === 'up to date' && committedLag > 0 ? state('near the end', 'idle')
  : finding?.condition === 'reading' && members === 0 ? state('committed recently', 'idle') // by a checkpoint, or by an offset reset
  : finding?.condition === 'not read' ? state(members > 0 ? 'unassigned partitions' : 'no consumers', 'idle')
  : finding ? state(finding.condition, conditions[finding.condition]) : state(word.toLowerCase(), states[word.toLowerCase()] ?? 'busy')

// lag shows a lag; 0 recedes.
export const lag = n => h('span', { class: !n && 'muted' }, count(n))

// lagColumns are the lag of groups or partitions, and their records without a commit if any has some. A narrow window has room for only
// one column, so there the second figure stands below the first.
export const lagColumns = (rows, lagOf) => [
  { title: 'Lag', number: true, by: lagOf, cell: row => [lag(lagOf(row)),
    row.withoutCommit > 0 && h('small', { class: 'if-narrow' }, `and ${count(row.withoutCommit)} without a commit`)] },
  ...rows.some(row => row.withoutCommit > 0)
    ? [{ title: 'Without a commit', number: true, minor: true, by: row => row.withoutCommit, cell: row => lag(row.withoutCommit) }] : [],
]

// withoutCommit returns the words that stand beside a total lag, if they apply.
export const withoutCommit = total => total?.withoutCommit > 0 && `and ${plural(total.withoutCommit, 'record')} in partitions without a commit`
