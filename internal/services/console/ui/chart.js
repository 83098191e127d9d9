// Graphs of the history that the console samples.

import { get, query } from './api.js'
import { h } from './dom.js'
import { bytes, clock, lasted, rate, short } from './format.js'
import { button } from './parts.js'

// The units of graphs: how they write a value, and the steps at which their scale may end. The caption of an uneven one is the mean of half a minute.
export const units = {
  count: { write: short, top: max => round(max, 10, [1, 2, 3, 4, 5, 6, 8, 10]) },
  rate: { uneven: true, write: n => `${n < 10 ? rate(n) : short(n)}/s`, top: max => round(max, 10, [1, 2, 3, 4, 5, 6, 8, 10]) },
  bytes: { uneven: true, write: n => `${bytes(Math.round(n))}/s`, top: max => round(max, 1024, [1, 2, 4, 6, 10, 20, 40, 60, 100, 200, 400, 600, 1024]) },
  seconds: { write: n => lasted(n * 1000), top: max => [2, 10, 20, 60, 240, 600, 1200, 3600, 14_400, 43_200].find(top => top >= max) ?? Math.ceil(max / 172_800) * 172_800 },
}

function round(max, base, steps) {
  const scale = base ** Math.floor(Math.log(Math.max(max, 1)) / Math.log(base))
  return Math.max(2, scale * (steps.find(step => step * scale >= max) ?? base))
}

// loadHistory returns the request for the history below an address of the API.
export const loadHistory = (page, address) => signal => get(`${address}/history${query({ span: page.query.get('span') })}`, signal)

// graphs draws the page's history. Each graph is {title, unit, lines}; a line is the name of a series, or [name, label].
export function graphs(page, ...all) {
  const day = page.query.get('span') === 'day'
  const choose = (label, span) => button(label, () => { page.ask({ span }); page.load('history') }, { 'aria-pressed': String(day === (span === 'day')) })
  return h('section', { 'aria-label': 'History' },
    h('div', { class: 'heading' }, h('h2', day ? 'Last day' : 'Last hour'), h('div', { class: 'switch' }, choose('Hour', ''), choose('Day', 'day'))),
    page.part('history', history => {
      const shown = trimmed(history), point = at => {
        if (at === page.memory.pointed) return
        page.memory.pointed = at
        page.draw()
      }
      return [
        h('div', { class: 'graphs' }, all.map(one => graph(shown, one, page.memory.pointed, point))),
        shown.since && h('p', { class: 'small' }, `The console has sampled since ${clock(shown.since)}.`),
      ]
    }))
}

const slotsLeast = 13

// trimmed leaves out the time before the first sample, and a last slot that has none yet.
export function trimmed({ start, stepMs, series, recent }) {
  const all = Object.values(series), has = i => all.some(values => values[i] !== null)
  const end = all[0].length - (has(all[0].length - 1) ? 0 : 1), first = all[0].findIndex((_, i) => has(i))
  const from = Math.max(0, Math.min(first < 0 ? end : first, end - slotsLeast))
  return {
    start: start + from * stepMs, stepMs, recent, length: end - from, since: first > 0 && start + first * stepMs,
    series: Object.fromEntries(Object.entries(series).map(([name, values]) => [name, values.slice(from, end)])),
  }
}

// graph draws lines over a time axis. pointed is the time under the pointer, whose values the caption shows.
export function graph({ start, stepMs, length, series, recent }, { title, unit, lines }, pointed, point) {
  const drawn = lines.map(line => Array.isArray(line) ? line : [line]).map(([name, label]) => ({ label, values: series[name], mean: unit.uneven ? recent[name] : null }))
  const known = drawn.flatMap(line => line.values.filter(v => v !== null)), top = unit.top(Math.max(0, ...known))
  const slot = Math.round((pointed - start) / stepMs), at = slot >= 0 && slot < length ? slot : undefined
  const write = v => v === null || v === undefined ? '–' : unit.write(v)
  const value = ({ values, mean }) => at === undefined ? mean ?? values.findLast(v => v !== null) : values[at]
  const timeOf = i => clock(start + i * stepMs, length * stepMs <= 600_000)
  const move = event => {
    const box = event.currentTarget.getBoundingClientRect()
    point(start + Math.round((length - 1) * (event.clientX - box.left) / box.width) * stepMs)
  }
  const spoken = known.length === 0 ? 'no samples yet' : drawn.map(({ label = '', values }) =>
    `${label} from ${write(values.find(v => v !== null))} to ${write(values.findLast(v => v !== null))}, at most ${write(Math.max(...values))}`.trim()).join('; ')
  return h('figure', { class: 'graph' },
    h('figcaption', h('strong', title), h('span', at !== undefined && h('small', clock(start + at * stepMs, true)),
      drawn.map((line, i) => h('span', { class: line.label && `legend line${i}` }, line.label && `${line.label} `, write(value(line)))))),
    h('div', { class: 'scale', 'aria-hidden': 'true' }, [top, top / 2, 0].map(v => h('span', v === 0 ? '0' : unit.write(v).replace(/\.0\b|\/s/g, '')))),
    h('svg', {
      viewBox: `0 0 ${length - 1} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title} since ${timeOf(0)}: ${spoken}`,
      onpointermove: move, onpointerleave: () => point(undefined),
    },
      h('path', { class: 'grid', d: [0, 50, 100].map(y => `M0 ${y}H${length - 1}`).join('') }),
      drawn.map(({ values }, i) => curve(values, top, i)),
      at !== undefined && h('path', { class: 'pointer', d: `M${at} 0V100` })),
    h('div', { class: 'times', 'aria-hidden': 'true' }, [0, (length - 1) / 2, length - 1].map(i => h('span', i === length - 1 ? timeOf(i) : timeOf(i).split(' ')[0]))))
}

// curve draws a series. Unknown values leave a gap, and a single value between gaps is a dot.
function curve(values, top, number) {
  const stretches = []
  values.forEach((v, x) => {
    if (v === null) return
    if (x === 0 || values[x - 1] === null) stretches.push([])
    stretches.at(-1).push([x, (100 - 100 * v / top).toFixed(1)])
  })
  const through = points => points.map(p => p.join(' ')).join('L')
  return [
    number === 0 && h('path', { class: 'area', d: stretches.map(s => `M${s[0][0]} 100L${through(s)}V100Z`).join('') }),
    h('path', { class: `curve line${number}`, d: stretches.map(s => `M${through(s)}h0`).join('') }),
  ]
}

// The graphs of what is written to the cluster, a topic or a broker.
export const recordsIn = { title: 'Records in', unit: units.rate, lines: ['records'] }
export const bytesIn = { title: 'Bytes in', unit: units.bytes, lines: ['bytes'] }

// groupLagGraph is the lag of one group or of all, with a second line if records have waited in partitions without a commit.
export const groupLagGraph = page => ({
  title: 'Lag', unit: units.count,
  lines: page.data.history?.series.withoutCommit?.some(n => n > 0) ? ['committedLag', ['withoutCommit', 'without a commit']] : ['committedLag'],
})

// The graphs of a group and of a flow.
export const lagGraph = { title: 'Lag', unit: units.count, lines: ['lag'] }
export const delayGraph = { title: 'Delay', unit: units.seconds, lines: ['delay'] }
export const readGraph = { title: 'Records read', unit: units.rate, lines: ['read'] }
