// What surrounds every page: the navigation, the user, the choice of cluster, time zone and theme, and the warning
// of a cluster without a controller.

import { here } from './api.js'
import { cluster } from './cluster.js'
import { choice } from './dialog.js'
import { h, render } from './dom.js'
import { clock, setZone, visible } from './format.js'
import { button, icon, named, notice, say } from './parts.js'
import { may, readOnly, session, signOut } from './session.js'

// The navigation: address, icon, label, and the right that the page needs.
const places = [
  ['/', 'overview', 'Overview'],
  ['/topics', 'topics', 'Topics', 'topics', 'view'],
  ['/groups', 'groups', 'Groups', 'groups', 'view'],
  ['/clients', 'clients', 'Clients', 'cluster', 'view'],
  ['/sql', 'sql', 'SQL', 'topics', 'read'],
  ['/schemas', 'schemas', 'Schemas', 'subjects', 'view'],
  ['/connectors', 'connectors', 'Connectors', 'connectors', 'view'],
  ['/flows', 'flows', 'Mirror', 'cluster', 'view'],
  ['/links', 'links', 'Links', 'cluster', 'view'],
  ['/backup', 'backup', 'Backup'],
  ['/access', 'access', 'Access', 'cluster', 'view'],
  ['/brokers', 'brokers', 'Brokers'],
  ['/reassignments', 'reassignments', 'Reassignments', 'cluster', 'view'],
]

const themes = { system: 'light dark', light: 'light', dark: 'dark' }

const manual = 'https://github.com/millrace-io/millrace/blob/main/docs/use/console.md'

let redrawPage = () => {}

// The choices that the browser remembers, by the name under which it stores them. The first value is the default.
const preferences = {
  zone: { label: 'Times', values: ['local', 'UTC'], apply: setZone },
  theme: { label: 'Theme', values: Object.keys(themes), apply: name => { document.documentElement.style.colorScheme = themes[name] } },
}

const chosen = {}

function prefer(name, value) {
  chosen[name] = value
  preferences[name].apply(value)
  try {
    localStorage.setItem(name, value)
  } catch {} // a browser without storage forgets the choice
  drawSide()
  redrawPage()
}

// restorePreferences applies the stored choices. redraw is called after the user has changed one.
export function restorePreferences(redraw) {
  redrawPage = redraw
  for (const [name, { values, apply }] of Object.entries(preferences)) {
    let stored
    try {
      stored = localStorage.getItem(name)
    } catch {}
    chosen[name] = values.includes(stored) ? stored : values[0]
    apply(chosen[name])
  }
}

export function drawSide() {
  const current = address => address === '/' ? here() === '/' : here() === address || here().startsWith(`${address}/`)
  render(document.getElementById('side'),
    h('div', { class: 'brand' }, h('img', { src: '/icon.svg', alt: '', height: 22 }),
      session.clusters.length > 1 ? clusters() : h('a', { href: '/' }, cluster?.name ? named(cluster.name) : 'Millrace')),
    h('nav', { 'aria-label': 'Console' }, places.filter(([, , , kind, level]) => !kind || may(kind, level)).map(([address, picture, name]) =>
      h('a', { href: address, 'aria-current': current(address) && 'page' }, icon(picture), name))),
    h('div', { class: 'foot' },
      readOnly() && h('p', { class: 'state idle' }, 'Read only'),
      session.user && h('p', h('span', { class: 'minor' }, 'Logged in as '), named(session.user)),
      session.signOut && button('Sign out', () => signOut().catch(e => say(e.message)), { class: 'quiet' }),
      h('a', { href: manual, target: '_blank', rel: 'noreferrer' }, 'Manual'),
      Object.entries(preferences).map(([name, { label, values }]) =>
        h('label', h('span', label), ' ', choice(name, chosen[name], values, { onchange: event => prefer(name, event.target.value) })))))
  render(document.getElementById('banner'), cluster?.stale && stale(cluster))
}

// clusters switches to the same kind of page in another cluster. Each cluster has its own root, so the page loads again.
const clusters = () => choice('cluster', session.cluster, session.clusters.map(c => [c.id, visible(c.name || c.id)]), {
  'aria-label': 'Cluster', onchange: event => { location.href = session.clusters.find(c => c.id === event.target.value).url + here().split('/')[1] },
})

const stale = ({ stale, asOf }) => notice('bad', h('strong', `${stale}.`),
  ` Leaders and replicas are the ${asOf ? `state of ${clock(asOf, true)}` : 'last known state'}. Until there is an active controller, no leader is elected and no topic is created.`)
