// The production checklist, as `millrace doctor --production` prints it.

import { get } from '../api.js'
import { h } from '../dom.js'
import { heading, icon, nothing, notice, section, worded } from '../parts.js'

export default {
  title: 'Production checklist',
  every: 30_000,
  loads: () => ({ checklist: signal => get('/checklist', signal) }),
  draw: page => [heading('Production checklist'), page.part('checklist', list)],
}

// The outcomes, in the order in which they are shown.
const looks = {
  failed: { title: 'Failed', grade: 'bad', mark: 'alarm' },
  'not checked': { title: 'Checks that could not run', grade: 'warn', mark: 'unknown' },
  manual: { title: 'For you to review', grade: 'idle', mark: 'unknown' },
  passed: { title: 'Passed', grade: 'good', mark: 'tick' },
}

function list({ summary, items, detailed }) {
  const groups = Map.groupBy(items, item => item.outcome)
  const outcomes = Object.keys(looks).filter(outcome => groups.has(outcome))
  const worst = outcomes.find(outcome => outcome !== 'manual')
  return [
    notice(looks[worst].grade, summary),
    !detailed && nothing('The details need permission to see all topics and connectors.'),
    outcomes.map(outcome => section(looks[outcome].title, h('ul', { class: 'attention' }, groups.get(outcome).map(box)))),
  ]
}

function box({ id, outcome, text, details = [], fix }) {
  const { grade, mark } = looks[outcome]
  return h('li', { key: id, class: `is-${grade}` }, icon(mark), h('div',
    h('p', { class: 'code' }, h('strong', outcome), h('code', id)),
    h('p', worded(text)),
    details.map(detail => h('p', { class: 'small' }, detail)),
    fix && h('p', { class: 'remedy' }, worded(fix))))
}
