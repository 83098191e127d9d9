// The flows of a mirror: a picture, what keeps a flow back, and its history.

import { get, path } from '../api.js'
import { delayGraph, graphs, lagGraph, loadHistory } from '../chart.js'
import { h } from '../dom.js'
import { findingNotices, findingsAbout, loadFindings } from '../findings.js'
import { count, cut, lasted, visible } from '../format.js'
import { facts, heading, link, named, nothing, notice, state, worded } from '../parts.js'
import { table } from '../table.js'

const loadFlows = signal => get('/flows', signal)

// withState returns the flows with the state that the overview has too. It is unknown while the flows cannot be loaded.
const withState = (page, { flows }) => flows.map(f => {
  const silent = findingsAbout(page, 'mirror', f.name).some(one => one.code === 'service.silent' && one.severity !== 'unknown')
  return { ...f, state: page.failed.flows ? 'unknown' : silent && f.state === 'copying' ? 'not reporting' : f.state }
})

export default {
  title: 'Mirror',
  every: 5_000,
  loads: () => ({ flows: loadFlows, findings: loadFindings, failover: signal => get('/failover', signal) }),
  draw: page => [
    heading('Mirror'),
    findingNotices(page, 'mirror'),
    page.part('flows', answer => answer.flows.length === 0
      ? nothing('No mirror copies into this cluster. With mirror.file in its properties, the console shows all flows of a mirror.')
      : [picture(withState(page, answer)), list(page, withState(page, answer))]),
    page.part('failover', answer => answer.regions.map(r => h('p', worded(r.summary)))),
  ],
}

// flow is the page of one flow.
export const flow = {
  title: ({ params }) => params.flow,
  every: 5_000,
  loads: page => ({ flows: loadFlows, findings: loadFindings, history: loadHistory(page, path('flows', page.params.flow)) }),
  draw: page => page.part('flows', answer => {
    const f = withState(page, answer).find(f => f.name === page.params.flow)
    return !f ? [heading(named(page.params.flow)), nothing('The mirror has no such flow.')] : [
      heading(titleOf(f)), findingNotices(page, 'mirror', f.name),
      facts(['State', flowState(f)], ['Delay', delayOf(f)], f.lag !== null && ['Lag', count(f.lag)], ['Topics', count(f.topics)]),
      graphs(page, delayGraph, ...f.lag === null ? [] : [lagGraph]),
    ]
  }),
}

export const titleOf = f => [named(f.source), ' → ', named(f.target)]

const delayOf = f => f.delay === null || f.state === 'unknown' ? 'unknown' : f.state === 'stopped' ? 'stopped' : lasted(f.delay * 1000)

const flowState = f => [state(f.state, f.state === 'copying' ? 'good' : 'bad'), f.problem && h('div', { class: 'small' }, worded(f.problem))]

const list = (page, flows) => table(page, {
  name: 'Flows', rows: flows, key: f => f.name, noun: 'flow',
  columns: [
    { title: 'Flow', by: f => f.name, cell: f => link(path('flows', f.name), titleOf(f)) },
    { title: 'State', by: f => f.state, cell: flowState },
    { title: 'Delay', number: true, by: f => f.delay, cell: delayOf },
    { title: 'Lag', number: true, by: f => f.lag, cell: f => count(f.lag) },
    { title: 'Topics', number: true, minor: true, by: f => f.topics, cell: f => f.delay === null ? '–' : count(f.topics) },
  ],
})

const width = 440, boxWidth = 104, boxHeight = 36

// picture puts the clusters on an ellipse, and bends each arrow to its left, so that the two directions of a pair stay apart.
function picture(flows) {
  const names = [...new Set(flows.flatMap(f => [f.source, f.target]))], height = names.length > 2 ? 120 + 50 * Math.min(names.length, 6) : 120
  const places = new Map(names.map((name, i) => {
    const angle = (names.length > 2 ? -Math.PI / 2 : Math.PI) + 2 * Math.PI * i / names.length
    return [name, [width / 2 + Math.cos(angle) * (width - boxWidth - 4) / 2, height / 2 + Math.sin(angle) * (height - boxHeight - 4) / 2]]
  }))
  const top = Math.min(...[...places.values()].map(([, y]) => y)) - 44, bottom = Math.max(...[...places.values()].map(([, y]) => y)) + 44
  const spoken = flows.map(f => `${f.source} to ${f.target}: delay ${delayOf(f)}`).join('; ')
  return h('svg', { class: 'flows', viewBox: `0 ${top} ${width} ${bottom - top}`, role: 'img', 'aria-label': visible(spoken) },
    flows.map(f => arrow(f, places.get(f.source), places.get(f.target), flows.some(o => o.source === f.target && o.target === f.source) ? 40 : 0)),
    [...places].map(([name, [x, y]]) => h('g', { class: 'box', transform: `translate(${x} ${y})` },
      h('path', { d: `M${-boxWidth / 2} ${-boxHeight / 2}h${boxWidth}v${boxHeight}h${-boxWidth}Z` }), h('text', cut(visible(name), 13)))))
}

function arrow(f, from, to, bend) {
  const length = Math.hypot(to[0] - from[0], to[1] - from[1])
  const middle = [(from[0] + to[0]) / 2 + bend * (to[1] - from[1]) / length, (from[1] + to[1]) / 2 - bend * (to[0] - from[0]) / length]
  const [a, b] = [from, to].map(([x, y]) => { // where the way to the middle leaves the box
    const dx = middle[0] - x, dy = middle[1] - y, part = Math.min((boxWidth / 2 + 5) / Math.abs(dx), (boxHeight / 2 + 5) / Math.abs(dy))
    return [x + part * dx, y + part * dy]
  })
  const [x, y] = [0, 1].map(i => (a[i] + 2 * middle[i] + b[i]) / 4)
  return h('g', { class: f.state === 'copying' ? 'arrow' : 'arrow bad' },
    h('path', { class: 'shaft', d: `M${a}Q${middle} ${b}` }),
    h('path', { d: 'M-7 -4.5 0 0l-7 4.5', transform: `translate(${b}) rotate(${Math.atan2(b[1] - middle[1], b[0] - middle[0]) * 180 / Math.PI})` }),
    h('text', { x, y }, delayOf(f)))
}
