// The compatibility levels of the schema registry.

import { path, preview } from './api.js'
import { changeDialog } from './change.js'
import { choice, field } from './dialog.js'
import { h } from './dom.js'
import { named, say } from './parts.js'

// levels says for each level what the registry checks when a version is registered.
const levels = {
  BACKWARD: 'Consumers with the new schema can read records written with the previous one.',
  BACKWARD_TRANSITIVE: 'Consumers with the new schema can read records written with any earlier one.',
  FORWARD: 'Consumers with the previous schema can read records written with the new one.',
  FORWARD_TRANSITIVE: 'Consumers with any earlier schema can read records written with the new one.',
  FULL: 'BACKWARD and FORWARD together.',
  FULL_TRANSITIVE: 'BACKWARD_TRANSITIVE and FORWARD_TRANSITIVE together.',
  NONE: 'The registry does not check compatibility.',
}

// setLevel changes the level of a subject, or with '' the global level.
export async function setLevel(subject) {
  const done = await changeDialog({
    title: subject ? ['Compatibility level of ', named(subject)] : 'Global compatibility level',
    load: () => preview('PUT', subject ? path('subjects', subject, 'compatibility') : '/compatibility'),
    fields: (now, given) => [
      field('Level', choice('level', now, [...subject ? [['', 'the global level']] : [], ...Object.keys(levels)])),
      h('p', { class: 'muted' }, levels[given.level]),
    ],
    button: 'Change',
    act: (now, { level }) => now.apply({ compatibility: level || null }),
  })
  if (done) say('Changed the compatibility level.')
  return done
}

// reasons returns the sentences in the messages of a registry, which are Java objects as text and quote the whole earlier schema.
export const reasons = messages => messages.filter(text => !/^\{(oldSchema|validateFields|compatibility):/.test(text)).map(text => {
  const [, description] = /description:\s*['"](.*?)['"]?\s*(?:,\s*additionalInfo:.*)?\}$/s.exec(text) ?? []
  const [, version] = /^\{oldSchemaVersion:\s*(\d+)\}$/.exec(text) ?? []
  return version ? `The conflict is with version ${version}.` : description?.replace(/(?<!\.)$/, '.') ?? text
})
