// The difference of two texts, line by line.

import { h } from './dom.js'

const cellsMost = 4_000_000 // of the table below; for longer texts the differing part is shown as replaced

// diff returns [sign, line] for all lines: - for a removed line, + for an added one, a space for a common one.
export function diff(before, after) {
  const a = before.split('\n'), b = after.split('\n')
  let head = 0, tail = 0
  while (head < a.length && head < b.length && a[head] === b[head]) head++
  while (tail < a.length - head && tail < b.length - head && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail++
  const same = line => [' ', line]
  return [...a.slice(0, head).map(same), ...middle(a.slice(head, a.length - tail), b.slice(head, b.length - tail)), ...a.slice(a.length - tail).map(same)]
}

function middle(a, b) {
  const width = b.length + 1
  if ((a.length + 1) * width > cellsMost) return [...a.map(line => ['-', line]), ...b.map(line => ['+', line])]
  // common[i * width + j] is the length of the longest common subsequence of a from i on and b from j on.
  const common = new Uint16Array((a.length + 1) * width)
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i * width + j] = a[i] === b[j] ? common[(i + 1) * width + j + 1] + 1 : Math.max(common[(i + 1) * width + j], common[i * width + j + 1])
    }
  }
  const out = []
  let i = 0, j = 0
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) { out.push([' ', a[i++]]); j++ }
    else if (j === b.length || i < a.length && common[(i + 1) * width + j] >= common[i * width + j + 1]) out.push(['-', a[i++]])
    else out.push(['+', b[j++]])
  }
  return out
}

const kinds = { '-': 'removed', '+': 'added', ' ': undefined }

// difference draws the difference of two texts.
export const difference = (before, after) => h('div', { class: 'difference', role: 'region', 'aria-label': 'Difference', tabindex: 0 },
  diff(before, after).map(([sign, line]) => h('div', { class: kinds[sign] }, `${sign} ${line}`)))
