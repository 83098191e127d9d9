// The production checklist, as `millrace doctor --production` prints it.

import { get } from '../api.js'
import { h } from '../dom.js'
import { heading, icon, nothing, notice, numbers, section, worded } from '../parts.js'

export default {
  title: 'Production checklist',
  every: 30_000,
  loads: () => ({ checklist: signal => get('/checklist', signal) }),
  draw: page => [heading('Production checklist'), page.part('checklist', list)],
}

const looks = { passed: ['good', 'tick'], failed: ['bad', 'alarm'], 'not checkable': ['idle', 'unknown'] }

function list({ items, detailed }) {
  const count = status => items.filter(item => item.status === status).length
  return [
    numbers(['Passed', `${count('passed')}`], ['Failed', `${count('failed')}`, null, count('failed') > 0 && 'bad'],
      ['Not checkable', `${count('not checkable')}`]),
    items.some(item => item.incomplete) && notice('warn', 'The result is incomplete, because some automatic checks could not run.'),
    !detailed && nothing('The details need permission to see all topics and connectors.'),
    [...Map.groupBy(items, item => item.section)].map(([title, some]) => section(title, h('ul', { class: 'attention' }, some.map(box)))),
  ]
}

function box({ id, status, text, details = [], fix }) {
  const [grade, mark] = looks[status]
  return h('li', { key: id, class: `is-${grade}` }, icon(mark), h('div',
    h('p', { class: 'code' }, h('strong', status), h('code', id)),
    h('p', worded(text)),
    details.map(detail => h('p', { class: 'small' }, detail)),
    fix && h('p', { class: 'remedy' }, worded(fix))))
}
