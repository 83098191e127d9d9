// The fields for the settings of a connector, made from the definitions that its worker has.

import { area, field, input } from './dialog.js'
import { h } from './dom.js'
import { more } from './parts.js'

// settingFields draws a field for each setting: first the important and the pinned ones, then the others in closed groups. configs is the
// worker's answer to a validation. Typing changes settings, and an empty field removes its setting. revealed shows passwords as text.
export function settingFields(configs, settings, pinned, errors, revealed) {
  const known = new Map(configs.filter(c => c.definition).map(c => [c.definition.name, { ...c.definition, choices: c.value?.recommended_values }]))
  for (const name of Object.keys(settings)) if (!known.has(name)) pinned.add(name)
  for (const name of pinned) if (!known.has(name)) known.set(name, { name, type: 'STRING' })
  const all = [...known.values()].filter(d => d.name !== 'name' && d.name !== 'connector.class')
  const first = d => d.required || d.importance === 'HIGH' || pinned.has(d.name) || login.test(d.name)
  const rest = all.filter(d => !first(d)), groupOf = d => d.group ?? 'Settings of this class'
  const groups = [...new Set(rest.toSorted((a, b) => Boolean(a.group) - Boolean(b.group)).map(groupOf))]
  const grid = some => h('div', { class: 'settings' }, some.map(d => setting(d, settings, errors[d.name], revealed)))
  return [
    grid(all.filter(first).toSorted((a, b) => Boolean(b.required) - Boolean(a.required))),
    groups.map(group => more(group, grid(rest.filter(d => groupOf(d) === group)))),
  ]
}

// login matches the settings with which a connector logs in to the other system. They are optional, but few connectors work without them.
const login = /^(connection|database)\.(user|username|password)$/

function setting(d, settings, error, revealed) {
  const name = `setting:${d.name}`, value = settings[d.name] ?? ''
  const choices = d.type === 'BOOLEAN' ? ['true', 'false'] : d.choices ?? []
  const props = {
    placeholder: d.required ? 'required' : d.default_value, spellcheck: 'false', autocomplete: 'off', 'aria-invalid': error && 'true',
    oninput: ({ target }) => { if (target.value === '') delete settings[d.name]; else settings[d.name] = target.value },
  }
  // An input element drops line breaks, which pipelines and queries need.
  const control = value.includes('\n') || d.type === 'STRING' && choices.length === 0 ? area(name, value, { ...props, rows: 1 })
    : d.type === 'PASSWORD' ? input(name, value, { ...props, type: revealed ? 'text' : 'password', autocomplete: 'new-password' })
    : input(name, value, { ...props, list: choices.length > 0 && name })
  return [
    field(d.name, control, error ? h('span', { class: 'bad' }, error) : d.documentation),
    choices.length > 0 && h('datalist', { id: name, key: `${name} choices` }, choices.map(value => h('option', { value }))),
  ]
}
