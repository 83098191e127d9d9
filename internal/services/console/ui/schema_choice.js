// The fields of the produce form that choose the schema of a key or a value: a subject, its version, and a Protobuf message.

import { get, path, query } from './api.js'
import { choice, field, input, row } from './dialog.js'
import { h } from './dom.js'
import { visible } from './format.js'
import { problem } from './parts.js'

// byId stands in place of a subject for a schema that is given by its id. A user may write with a schema whose subject is hidden.
const byId = ''

export class SchemaChoice {
  subject = byId
  versions = []
  version
  id
  messages = [] // empty unless the schema is Protobuf
  message
  example = ''
  loading = false
  #failure
  #turn = 0

  // part is key or value. subjects are the names that the user may see.
  constructor(part, subjects) {
    this.part = part
    this.subjects = subjects
  }

  // startWith chooses the schema and the message of a decoded key or value. It prefers the subject own, if that has the schema.
  async startWith({ schema, message }, own) {
    Object.assign(this, { id: schema, message })
    const { versions } = await get(path('schemas', schema)).catch(() => ({ versions: [] }))
    const place = versions.find(v => v.subject === own) ?? versions[0]
    if (place) await this.choose(place.subject, place.version, message)
    if (this.#failure) await this.choose(byId)
  }

  // choose loads a version of a subject, by default the latest. It keeps the message if that version has it.
  async choose(subject, version = 'latest', message = this.message) {
    const turn = ++this.#turn
    Object.assign(this, { subject, loading: true })
    let loaded, failure
    try {
      loaded = subject === byId ? { messages: [], example: '' } : await load(subject, version, message)
    } catch (e) {
      failure = e
    }
    if (turn !== this.#turn) return
    Object.assign(this, loaded, { loading: false })
    this.#failure = failure
  }

  // fields draws the choice. changed is called when a new one begins to load, which must disable the form's button, and when it has loaded.
  fields(changed) {
    const { part, subject, version } = this, title = part === 'key' ? 'Key' : 'Value'
    const select = (name, label, value, options, choose) => field(`${title} ${label}`,
      choice(`${part}${name}`, value, options, {
        onchange: event => {
          choose(event.target.value).then(changed)
          changed()
        },
      }))
    const names = [...new Set([...this.subjects, subject])].filter(name => name !== byId)
    return [
      row(
        select('Subject', 'subject', subject, [...names.map(name => [name, visible(name)]), [byId, 'a schema by its id']], name => this.choose(name)),
        subject === byId ? [
          field(`${title} schema id`, input(`${part}Schema`, this.id ?? '', { type: 'number', min: 1, required: true })),
          field(`${title} message`, input(`${part}MessageName`, this.message ?? '', { placeholder: 'only for Protobuf' })),
        ] : [
          select('Version', 'version', version, this.versions, number => this.choose(subject, number)),
          this.messages.length > 0 && select('Message', 'message', this.message, this.messages, name => this.choose(subject, version, name)),
        ]),
      this.#failure ? problem(this.#failure) : subject !== byId && h('small', `${visible(subject)}, version ${version}, is schema ${this.id}.`),
    ]
  }

  // chosen returns the id and the message, given the values of the form.
  chosen(given) {
    if (this.#failure) throw this.#failure
    if (this.subject !== byId) return { schema: this.id, message: this.message }
    return { schema: Number(given[`${this.part}Schema`]), message: given[`${this.part}MessageName`] || undefined }
  }
}

async function load(subject, wantedVersion, wantedMessage) {
  const address = path('subjects', subject)
  const [{ versions }, { id, version, messages = [] }] = await Promise.all([get(address), get(address + path('versions', wantedVersion))])
  const message = messages.includes(wantedMessage) ? wantedMessage : messages[0]
  const { example = '' } = await get(address + path('versions', version, 'example') + query({ message })).catch(() => ({}))
  return { versions, version, id, messages, message, example }
}
