// The table of settings of a topic, a group or a broker.

import { preview } from './api.js'
import { changeDialog } from './change.js'
import { area, choice, field, input, tick } from './dialog.js'
import { h } from './dom.js'
import { bytes, span, visible } from './format.js'
import { breakable, changer, say } from './parts.js'
import { finder, table } from './table.js'
import { readSize, readSpan } from './typed.js'
import { accepted, previewSettings } from './warnings.js'

// The settings that most people come for, in their order.
const common = ['cleanup.policy', 'retention.ms', 'retention.bytes', 'min.insync.replicas', 'durability', 'max.message.bytes', 'compression.type', 'segment.bytes', 'segment.ms',
  'num.partitions', 'default.replication.factor', 'auto.create.topics.enable', 'log.retention.ms', 'log.retention.hours', 'log.retention.bytes', 'message.max.bytes']

// rank puts changed settings first, then common ones, and those of other vendors last.
function rank({ name, source }, own) {
  const place = common.includes(name) ? common.indexOf(name) : /^(confluent|redpanda|aiven)\./.test(name) ? 99 : 98
  return (source === own ? 0 : source === 'default' ? 200 : 100) + place
}

// settings draws the table. address is that of the configs in the API; own is the source of values that can be reset there: topic, group or broker.
// id is that of a table.
export function settings(page, configs, address, own, id = '') {
  const onlySet = page.query.has('set'), only = { operation: 'alter-configs' }
  const change = own === 'broker' ? changer('cluster', 'manage', undefined, only) : changer(`${own}s`, 'manage', page.params[own], only)
  const rows = configs.filter(c => !onlySet || c.source !== 'default').sort((a, b) => rank(a, own) - rank(b, own))
  return [
    h('div', { class: 'tools' }, finder(page, 'Find a setting', id),
      h('label', { class: 'tick' }, h('input', { type: 'checkbox', checked: onlySet, onchange: e => page.ask({ set: e.target.checked && 'yes', [id + 'page']: '' }) }), 'Only changed settings')),
    table(page, {
      name: 'Settings', id, rows, key: c => c.name, noun: 'setting', text: c => `${c.name} ${c.value ?? ''} ${c.doc ?? ''}`,
      empty: onlySet ? 'All settings have their defaults.' : 'There are no settings.',
      columns: [
        { title: 'Setting', by: c => c.name, cell: c => h(c.source === 'default' ? 'span' : 'strong', { class: 'line', title: c.name }, breakable(c.name)) },
        { title: 'Value', cell: c => c.sensitive ? h('span', { class: 'muted' }, 'secret') : h('span', { class: 'line brief', title: c.value }, h('span', { class: 'mono' }, visible(c.value ?? '–')), hint(c)) },
        { title: 'Source', minor: true, whole: true, by: c => c.source, cell: c => h('span', { class: 'muted' }, c.source) },
        { title: 'Description', minor: true, fill: true, cell: c => h('small', { title: c.doc }, c.doc) },
        { title: '', whole: true, cell: c => !c.readOnly && change('Change', () => edit(page, c, address, own), { class: 'quiet', 'aria-label': `Change ${c.name}` }) },
      ],
    }),
  ]
}

// hint shows a large number of milliseconds or bytes in a larger unit.
function hint({ name, value }) {
  const n = Number(value)
  if (value === '9223372036854775807' || n === -1 && isRetention(name)) return h('small', ' unlimited')
  if (!(n >= 1024) || !Number.isSafeInteger(n)) return null
  const words = /\.ms$/.test(name) ? span(n) : /bytes$/.test(name) ? bytes(n) : null
  return words && h('small', ` ${words}`)
}

const readerOf = ({ name, sensitive }) => sensitive ? null : /\.ms$/.test(name) ? readSpan : /bytes$/.test(name) ? readSize : null

// isRetention reports whether -1 means unlimited for a setting.
const isRetention = name => /(^|log\.|local\.)retention\.(ms|bytes)$/.test(name)

const isUnlimited = ({ name }, typed) => isRetention(name) && typed.trim().toLowerCase() === 'unlimited'

// exact returns the number for a value with a unit, and any other value as it is.
const exact = (config, typed) => isUnlimited(config, typed) ? '-1' : String(readerOf(config)?.(typed) ?? typed)

// withUnits returns settings in which each value with a unit is its number.
export const withUnits = all => Object.fromEntries(Object.entries(all).map(([name, value]) => [name, exact({ name }, value)]))

function meaning(config, typed) {
  const read = readerOf(config)
  if (!read) return null
  if (isUnlimited(config, typed)) return 'That is -1.'
  if (read(typed) !== null) return `That is ${read(typed)} ${read === readSpan ? 'ms' : 'bytes'}.`
  return (read === readSpan ? 'Milliseconds, or with a unit: 2 days, 90 min' : 'Bytes, or with a unit: 10 MiB, 1 GB') +
    (isRetention(config.name) ? '; or unlimited' : '')
}

async function edit(page, listed, address, own) {
  const done = await changeDialog({
    title: ['Change ', listed.name],
    load: () => preview('PATCH', address, { reset: [listed.name] }),
    // A broker omits some settings while they have their defaults.
    fields: ([config = { ...listed, value: listed.source === own ? '' : listed.value, source: 'default' }], now) => [
      config.doc && h('p', { class: 'muted' }, config.doc),
      !now.reset && field('Value', control(config), meaning(config, now.value ?? '')),
      config.source === own && tick('reset', ['Reset to the default', config.default !== null && [': ', h('code', visible(config.default))]]),
    ],
    button: 'Change',
    act: async (current, { value, reset }, isOpen) => {
      const change = reset ? { reset: [listed.name] } : { set: { [listed.name]: exact(listed, value) } }
      return await accepted(await previewSettings(address, change)) && isOpen() && current.apply(change)
    },
  })
  if (!done) return
  say(`Changed ${listed.name}.`)
  page.load()
}

function control({ values, value, sensitive }) {
  if (values) return choice('value', value, values.includes(value) ? values : [value, ...values])
  if (sensitive) return input('value', '', { type: 'password', autocomplete: 'new-password' })
  return value?.length > 60 ? area('value', value, { rows: 3 }) : input('value', value ?? '', { spellcheck: 'false', autocomplete: 'off' })
}
