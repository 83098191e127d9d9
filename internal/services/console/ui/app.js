// The entry point: navigation, and the page for each address.

import { here, root } from './api.js'
import { load, onCluster } from './cluster.js'
import { h } from './dom.js'
import { Page } from './page.js'
import { link, nothing } from './parts.js'
import { loadSession } from './session.js'
import { drawSide, restorePreferences } from './side.js'
import access from './pages/access.js'
import backup from './pages/backup.js'
import broker from './pages/broker.js'
import brokers from './pages/brokers.js'
import checklist from './pages/checklist.js'
import clients from './pages/clients.js'
import connector from './pages/connector.js'
import connectors from './pages/connectors.js'
import flows, { flow } from './pages/flows.js'
import group from './pages/group.js'
import groups from './pages/groups.js'
import links from './pages/links.js'
import overview from './pages/overview.js'
import quotas from './pages/quotas.js'
import reassignments from './pages/reassignments.js'
import record from './pages/record.js'
import records from './pages/records.js'
import schema from './pages/schema.js'
import schemas from './pages/schemas.js'
import sql from './pages/sql.js'
import topicGroups from './pages/topic_groups.js'
import topicPartitions from './pages/topic_partitions.js'
import topicSettings from './pages/topic_settings.js'
import topicStatistics from './pages/topic_statistics.js'
import topics from './pages/topics.js'
import users from './pages/users.js'
import view from './pages/view.js'

// A segment with a colon matches any name; the page gets it in params.
const pages = Object.entries({
  '/': overview,
  '/topics': topics,
  '/topics/:topic': records,
  '/topics/:topic/records': records,
  '/topics/:topic/records/:partition/:offset': record,
  '/topics/:topic/partitions': topicPartitions,
  '/topics/:topic/consumers': topicGroups,
  '/topics/:topic/settings': topicSettings,
  '/topics/:topic/statistics': topicStatistics,
  '/groups': groups,
  '/groups/:group': group,
  '/checklist': checklist,
  '/clients': clients,
  '/sql': sql,
  '/flows': flows,
  '/flows/:flow': flow,
  '/links': links,
  '/backup': backup,
  '/schemas': schemas,
  '/schemas/:subject': schema,
  '/connectors': connectors,
  '/connectors/:worker/:connector': connector,
  '/connectors/:worker/:connector/view': view,
  '/access': access,
  '/access/users': users,
  '/access/quotas': quotas,
  '/brokers': brokers,
  '/brokers/:broker': broker,
  '/reassignments': reassignments,
}).map(([pattern, page]) => [pattern.split('/').slice(1), page])

const unknown = {
  title: 'No such page',
  draw: () => [h('h1', 'No such page'), nothing('The console has no page at this address. ', link('/', 'Go to the overview'))],
}

// find returns the page for an address, and its params.
function find(address) {
  let parts
  try {
    parts = address.replace(/(.)\/$/, '$1').split('/').slice(1).map(decodeURIComponent)
  } catch {
    return [unknown, {}]
  }
  for (const [pattern, page] of pages) {
    const params = {}
    if (pattern.length === parts.length && pattern.every((p, i) => p.startsWith(':') ? (params[p.slice(1)] = parts[i], true) : p === parts[i])) return [page, params]
  }
  return [unknown, {}]
}

const main = document.getElementById('main')
let page

async function open() {
  page?.close()
  for (const window of document.querySelectorAll('dialog[open]')) window.close()
  main.replaceChildren()
  page = new Page(...find(here()), main, go)
  drawSide()
  document.querySelector('#side [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' }) // on a phone the row scrolls
  await page.open()
}

// go opens another page. The history entry of the current one keeps the scroll position.
function go(address) {
  history.replaceState({ scroll: scrollY }, '')
  history.pushState(null, '', root + address)
  open()
  scrollTo(0, 0)
  main.focus({ preventScroll: true })
}

document.addEventListener('click', event => {
  for (const menu of document.querySelectorAll('.menu[open]')) if (!menu.firstChild.contains(event.target)) menu.open = false
  const a = event.target.closest('a[href]')
  if (!a || event.defaultPrevented || event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return
  if (a.origin !== location.origin || a.hasAttribute('download') || a.target || a.getAttribute('href').startsWith('#')) return
  event.preventDefault()
  go(a.pathname.slice(root.length) + a.search)
})

// The key / focuses the search field of the page, and so does typing while no control has the focus. Escape closes a menu.
document.addEventListener('keydown', event => {
  if (event.key === 'Escape') document.querySelector('.menu[open]')?.removeAttribute('open')
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest('input, textarea, select, dialog')) return
  const field = main.querySelector('input[type=search]'), typing = /^\S$/u.test(event.key) && (event.target === main || event.target === document.body)
  if (!field || event.key !== '/' && !typing) return
  if (event.key === '/') event.preventDefault()
  field.focus()
})

addEventListener('popstate', async event => {
  await open()
  if (event.state?.scroll) scrollTo(0, event.state.scroll)
})

// watch keeps the state of the cluster current on every page, for the warning above it.
async function watch() {
  if (!document.hidden) await load().catch(() => {}) // the page shows the error
  setTimeout(watch, 10_000)
}

history.scrollRestoration = 'manual'
restorePreferences(() => page?.draw())
onCluster(drawSide)
await loadSession()
await Promise.race([open(), new Promise(resolve => setTimeout(resolve, 1000))]) // the page goes first
watch()
