// The compatibility levels of the schema registry.

import { path, put } from './api.js'
import { choice, dialog, field } from './dialog.js'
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
export async function setLevel(subject, now) {
  const done = await dialog({
    title: subject ? ['Compatibility level of ', named(subject)] : 'Global compatibility level',
    fields: given => [
      field('Level', choice('level', now ?? '', [...subject ? [['', 'the global level']] : [], ...Object.keys(levels)])),
      h('p', { class: 'muted' }, levels[given.level]),
    ],
    button: 'Change',
    act: ({ level }) => put(subject ? path('subjects', subject, 'compatibility') : '/compatibility', { compatibility: level || null }),
  })
  if (done) say('Changed the compatibility level.')
  return done
}
