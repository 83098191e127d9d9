// Elements that pages share.

import { here } from './api.js'
import { h } from './dom.js'
import { visible } from './format.js'
import { may } from './session.js'

// The paths of the icons, on a grid of 16.
const strokes = {
  overview: 'M2 8.5 8 3l6 5.5M4 7v6.5h8V7',
  topics: 'M2.5 4h11M2.5 8h11M2.5 12h7',
  groups: 'M6 7.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5ZM1.5 13.5c0-5 9-5 9 0M11 3a2.5 2.5 0 0 1 0 4.5M12.5 9.7c1.3.6 2 1.9 2 3.8',
  clients: 'M3 3.5h10v7H3ZM1.5 13h13',
  schemas: 'M5.5 2.5C3 2.5 5 8 2.5 8 5 8 3 13.5 5.5 13.5M10.5 2.5C13 2.5 11 8 13.5 8 11 8 13 13.5 10.5 13.5',
  connectors: 'M6 2v3M10 2v3M4 5h8v3a4 4 0 0 1-8 0ZM8 12v2.5',
  access: 'M3.5 7h9v6.5h-9ZM5.5 7V5a2.5 2.5 0 0 1 5 0v2',
  brokers: 'M2.5 3h11v4h-11ZM2.5 9h11v4h-11ZM5 5h.1M5 11h.1',
  reassignments: 'M2.5 5.5h10M10 3l2.5 2.5L10 8M13.5 10.5h-10M6 8l-2.5 2.5L6 13',
  sql: 'M2 3h12v10H2ZM4.5 6l2 2-2 2M8.5 10h3',
  flows: 'M1.5 5.5h4v5h-4ZM10.5 5.5h4v5h-4ZM5.5 8h5M8.5 6.3 10.3 8 8.5 9.7',
  links: 'M7 5H4.5a3 3 0 0 0 0 6H7M9 5h2.5a3 3 0 0 1 0 6H9M5.5 8h5',
  backup: 'M2 3h12v3H2ZM3 6v7h10V6M6.5 8.5h3',
  menu: 'M3 8h.1M8 8h.1M13 8h.1',
  alarm: 'M8 1.8 14.5 13.5h-13ZM8 6v3.5M8 11.5v.1',
  note: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12ZM8 7.5V11M8 5v.1',
  unknown: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12ZM6.2 6.4c0-2.2 3.6-2.2 3.6 0C9.8 7.7 8 7.6 8 9.2M8 11.3v.1',
  tick: 'M3 8.5 6.5 12 13 4.5',
}

// icon is an icon beside a text. Screen readers skip it.
export const icon = name => h('svg', { viewBox: '0 0 16 16', 'aria-hidden': 'true', class: `icon icon-${name}` }, h('path', { d: strokes[name] }))

// named shows the name of a topic, a group or another thing. It isolates the text direction and escapes invisible characters.
// A long name takes two lines at most, and has all of itself as its title.
export const named = name => name === '' ? h('i', '(empty)') :
  h('bdi', name.length > 48 ? { class: 'long', title: visible(name) } : {},
    breakable(visible(name).replace(/^\s+|\s+$/g, s => '␣'.repeat(s.length))))

// breakable has a long name break behind its dots, underscores and commas, where there are any, rather than within a word.
export const breakable = name => name.length < 16 ? name : name.split(/(?<=[._/:,])(?=[^._/:,])/).map((part, i) => [i > 0 && h('wbr'), part])

// worded shows a sentence that was written for a terminal, where commands stand in backticks.
export const worded = text => text.split(/`([^`]+)`/).map((part, i) => i % 2 ? h('code', part) : part)

// link is a link to another page.
export const link = (address, ...children) => h('a', { href: address }, ...children)

// heading is the title of a page with its buttons.
export const heading = (title, ...actions) => h('div', { class: 'heading' }, h('h1', title), h('div', { class: 'actions' }, ...actions))

// button is a button that does not change the cluster.
export const button = (label, onclick, props) => h('button', { type: 'button', onclick, ...props }, label)

// changer returns what makes the buttons that need a right. A user without it does not see them.
export const changer = (kind, level = 'manage', name, only) => (label, onclick, props) =>
  may(kind, level, name, only) && button(label, once(label, onclick), props)

const working = new WeakMap() // the label of each button whose handler has not returned

// once keeps a double click, or a second one while the first still loads its dialog, from acting twice.
export const once = (label, onclick) => async event => {
  const node = event.currentTarget
  if (event.detail > 1 || working.get(node) === label) return
  working.set(node, label)
  try {
    await onclick(event)
  } finally {
    if (working.get(node) === label) working.delete(node)
  }
}

// menu holds the buttons that are seldom needed or destroy something.
export const menu = (...buttons) => buttons.some(Boolean) &&
  h('details', { class: 'menu', key: 'menu' }, h('summary', { 'aria-label': 'More actions', title: 'More actions' }, icon('menu')), h('div', buttons))

// more is a part of a page that is closed at first.
export const more = (title, ...children) => h('details', { class: 'more', key: title }, h('summary', title), ...children)

// numbers is a line of large numbers. Each is [name, value, remark, grade].
export const numbers = (...all) => h('dl', { class: 'numbers' }, all.filter(Boolean).map(([name, value, remark, grade]) =>
  h('div', h('dt', name), h('dd', h('strong', { class: grade }, value), h('small', remark)))))

// notice is a sentence that stands out: bad, warn or good.
export const notice = (grade, ...children) => h('div', { class: `notice is-${grade}` }, icon(grade === 'good' ? 'tick' : 'alarm'), h('p', ...children))

// tabs links the pages of one thing. Each is [address, label], and maybe whether it is the open one.
export const tabs = (label, ...pages) => h('nav', { class: 'tabs', 'aria-label': label },
  pages.filter(Boolean).map(([address, name, open = address === here()]) => h('a', { href: address, 'aria-current': open && 'page' }, name)))

// facts lists values with their names. Each is [name, value].
export const facts = (...pairs) => h('dl', { class: 'facts' }, pairs.filter(Boolean).map(([name, value]) => h('div', h('dt', name), h('dd', value))))

// section is a part of a page with a title.
export const section = (title, ...children) => h('section', h('h2', title), ...children)

export const loading = () => h('p', { class: 'loading' }, 'Loading…')

// problem shows an error, maybe with a button to try again.
export const problem = (failure, again, more) => h('div', { class: 'problem', role: 'alert' }, icon('alarm'),
  h('p', failure.message, more && ` ${more}`, failure.code && [' ', h('code', failure.code)]), again && button('Try again', again))

// nothing is the text in place of an empty list.
export const nothing = (...children) => h('p', { class: 'nothing' }, ...children)

// state shows a state with a coloured mark: good, busy, bad or idle.
export const state = (word, kind) => h('span', { class: `state ${kind}` }, word)

// bar shows part/all as a bar. A nearly full one is red, unless that is the aim.
export const bar = (part, all, label, warns = true) => h('span', { class: warns && part / all > 0.9 ? 'bar bad' : 'bar', role: 'img', 'aria-label': label, title: label },
  h('span', { width: `${Math.min(100, 100 * part / all)}%` }))

// copier is a button that copies a text.
export const copier = (text, label = 'Copy') => button(label, () => copy(text()), { class: 'quiet' })

async function copy(text) {
  try {
    await navigator.clipboard.writeText(text)
  } catch { // browsers allow the clipboard only over TLS and on localhost
    const area = document.createElement('textarea')
    area.value = text
    const top = document.querySelector('dialog[open]') ?? document.body // elements under a dialog cannot be selected
    top.append(area)
    area.select()
    document.execCommand('copy')
    area.remove()
  }
  say('Copied.')
}

// download saves a file.
export function download(name, type, ...parts) {
  const address = URL.createObjectURL(new Blob(parts, { type }))
  const a = document.createElement('a')
  a.href = address
  a.download = name
  a.click()
  setTimeout(() => URL.revokeObjectURL(address), 60_000) // the browser may start reading late
}

// say shows a message for some seconds.
export function say(text) {
  const p = document.createElement('p')
  p.textContent = text
  document.getElementById('messages').append(p)
  setTimeout(() => p.remove(), 6000)
}
