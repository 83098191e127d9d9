// The dialog for a connector's configuration, as a form or as text. The worker validates it before it applies.

import { create, get, path, post, preview } from './api.js'
import { changeDialog } from './change.js'
import { settingFields } from './connector_settings.js'
import { area, choice, dialog, field, nameInput, row } from './dialog.js'
import { h } from './dom.js'
import { button, loading, named, notice, problem, say } from './parts.js'
import { read, write } from './properties.js'

// createConnector creates a connector in one of the Connect clusters and returns {worker, name}.
export const createConnector = workers => form({ title: 'Create connector', label: 'Validate and create', workers })

// editConnector changes the configuration of a connector.
export const editConnector = (worker, name) => form({ title: ['Configure ', named(name)], label: 'Validate and apply', workers: [worker], name })

// rebased returns the stored settings with the edits that a user has made to earlier ones.
export function rebased(before, edited, stored) {
  const changed = key => edited[key] !== before[key], keys = Object.keys({ ...stored, ...edited })
  return Object.fromEntries(keys.map(key => [key, changed(key) ? edited[key] : stored[key]]).filter(([, value]) => value !== undefined))
}

// titleOf returns the name of a class for people: Jdbc Sink.
export const titleOf = kind => kind.split('.').at(-1).replace(/(?<=.)Connector$/, '').replace(/(?<=[a-z\d])(?=[A-Z])/g, ' ')
  .replace(/^My Sql\b/, 'MySQL').replace(/^Maria Db\b/, 'MariaDB')

export const isViewClass = kind => /^(Materialized|Stored)View(Connector)?$/.test(kind.split('.').at(-1))

// presetsOf returns the settings with which the form of a class begins. A view names its converters itself, because they decide the bytes of its keys.
const presetsOf = kind => kind && isViewClass(kind)
  ? Object.fromEntries(['key', 'value'].map(side => [`${side}.converter`, 'org.apache.kafka.connect.json.JsonConverter'])) : {}

function classes(plugins) {
  const kinds = [...new Set(plugins.filter(p => p.type === 'source' || p.type === 'sink').map(p => p.class))]
  const maker = kind => ({ debezium: 'Debezium', confluent: 'Confluent' })[kind.split('.')[1]] ?? kind
  const label = kind => /^io\.debezium\.connector\.(?!jdbc)/.test(kind) ? `${titleOf(kind)} CDC (Debezium)`
    : kinds.some(other => other !== kind && titleOf(other) === titleOf(kind)) ? `${titleOf(kind)} (${maker(kind)})` : titleOf(kind)
  return kinds.map(kind => [kind, label(kind)]).sort(([, a], [, b]) => a.localeCompare(b))
}

function form({ title, label, workers, name }) {
  const editing = name !== undefined, addressOf = (worker, name) => path('connect', worker, 'connectors', name, 'config')
  let settings = {}, base = {} // base is what the user has begun to edit
  let asText = false, revealed = false, unreadable, errors = {}, overtaken = []
  const pinned = new Set() // settings that stay in view
  const answers = new Map()

  // once starts a request at its first call. It returns {answer} or {failure}, or {} until the dialog is drawn again with one of them.
  const once = (key, request, redraw) => {
    if (!answers.has(key)) {
      answers.set(key, {})
      request().then(answer => ({ answer }), failure => ({ failure })).then(result => { answers.set(key, result); redraw() })
    }
    return answers.get(key)
  }
  const validate = (worker, config) => post(path('connect', worker, 'validate'), { config })

  const switcher = (now, redraw) => h('div', { class: 'tools', key: 'switch' }, h('div', { class: 'switch' }, [false, true].map(text =>
    button(text ? 'Text' : 'Form', () => {
      try {
        if (asText) settings = read(now.config ?? write(settings))
        Object.keys(settings).forEach(key => pinned.add(key))
        asText = text
        unreadable = undefined
      } catch (e) {
        unreadable = e
      }
      redraw()
    }, { 'aria-pressed': String(asText === text) }))),
  Object.values(base).some(value => value.includes('[hidden]')) && button('Show hidden values', () => reveal(now).then(redraw), { class: 'quiet' }))

  const rebase = ({ name: _, ...stored }) => {
    settings = rebased(base, settings, stored)
    base = stored
    Object.keys(settings).forEach(key => pinned.add(key))
  }

  // reveal takes only the hidden values. A change of the others meanwhile is a conflict when the user applies.
  const reveal = async now => {
    try {
      const { config } = await get(addressOf(workers[0], name))
      if (asText) settings = read(now.config)
      rebase(Object.fromEntries(Object.entries(base).map(([key, value]) => [key, value.includes('[hidden]') ? config[key] ?? '' : value])))
      revealed = true
      unreadable = undefined
    } catch (e) {
      unreadable = e
    }
  }

  const load = async before => {
    const now = await preview('PUT', addressOf(workers[0], name))
    overtaken = before ? Object.keys({ ...before.state, ...now.state }).filter(key => before.state[key] !== now.state[key]) : []
    if (before && overtaken.length === 0) overtaken = ['a hidden value']
    rebase(now.state)
    return now
  }

  // leaveClass keeps typed text. The form drops the passwords of the former class, which the next one would show as plain text.
  const leaveClass = (former, now, next) => {
    try {
      if (asText) settings = read(now.config ?? write(settings))
    } catch (e) {
      unreadable = e
    }
    const passwords = asText ? [] : former?.configs.filter(c => c.definition?.type === 'PASSWORD').map(c => c.definition.name) ?? []
    const presets = Object.entries(presetsOf(settings['connector.class'] ?? now.class)).filter(([key, value]) => settings[key] === value)
    for (const key of ['connector.class', ...passwords, ...presets.map(([key]) => key)]) {
      delete settings[key]
      pinned.delete(key)
    }
    settings = { ...presetsOf(next), ...settings }
    Object.keys(presetsOf(next)).forEach(key => pinned.add(key))
  }

  const fields = (now, redraw) => {
    const worker = now.worker ?? workers[0], kind = settings['connector.class'] ?? now.class
    const plugins = editing ? {} : once(worker, () => get(path('connect', worker, 'plugins')), redraw)
    const known = kind ? once(`${worker} ${kind}`, () => validate(worker, { 'connector.class': kind, name: 'new' }), redraw) : {}
    const failure = unreadable ?? plugins.failure ?? known.failure
    return [
      !editing && row(
        field('Name', nameInput('name', { required: true })),
        field('Class', choice('class', kind ?? '', [['', '–'], ...classes(plugins.answer?.plugins ?? [])],
          { required: !asText && !kind, oninput: ({ target }) => leaveClass(known.answer, now, target.value) })),
        workers.length > 1 && field('Connect cluster', choice('worker', workers[0], workers))),
      overtaken.length > 0 && notice('warn', `Changed meanwhile: ${overtaken.join(', ')}. Below is the new configuration with your edits.`),
      switcher(now, redraw),
      failure && problem(failure),
      asText ? field('Configuration', area('config', write(settings), { rows: 14 }), 'One name=value per line, or JSON')
        : known.answer ? settingFields(known.answer.configs, settings, pinned, errors, revealed) : kind && !failure && loading(),
    ]
  }

  const act = async (given, current) => {
    const worker = given.worker ?? workers[0], called = name ?? given.name
    if (asText) settings = read(given.config)
    const wanted = { ...!editing && { 'connector.class': given.class }, ...settings, name: called }
    const wrong = (await validate(worker, wanted)).configs.map(c => c.value).filter(v => v?.errors?.length > 0)
    errors = Object.fromEntries(wrong.map(v => [v.name, v.errors.join('; ')]))
    wrong.forEach(v => pinned.add(v.name))
    if (wrong.length > 0) throw new Error(wrong.map(v => `${v.name}: ${errors[v.name]}`).join('\n'))
    const body = { config: wanted }, { warnings = [] } = await (editing ? current.apply(body) : create('PUT', addressOf(worker, called), body))
    say(editing ? `Configured ${called}.` : `Created connector ${called}.`)
    for (const text of warnings) say(`Warning: ${text}`)
    return { worker, name: called }
  }

  const options = { title, button: label, wide: true }
  return !editing ? dialog({ ...options, fields, act: given => act(given) })
    : changeDialog({ ...options, load, merges: true, fields: (_, now, redraw) => fields(now, redraw), act: (current, given) => act(given, current) })
}
