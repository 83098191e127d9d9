// Warnings of the API about a change that deletes records, or that probably does not do what the user means.

import { patch } from './api.js'
import { dialog } from './dialog.js'
import { visible } from './format.js'
import { notice, worded } from './parts.js'

const list = warnings => () => [...new Set(warnings)].map(text => notice('warn', worded(`Warning: ${visible(text)}.`)))

// acknowledge shows the warnings in the answer to a change that was made, until the user closes them.
export async function acknowledge({ warnings }) {
  if (warnings) await dialog({ title: 'Done, with warnings', fields: list(warnings) })
}

// previewSettings returns the warnings of a dry run.
export const previewSettings = async (address, change) => (await patch(address, { ...change, dryRun: true })).warnings ?? []

// accepted reports whether the user wants a change despite its warnings.
export const accepted = async (warnings, button = 'Change anyway') => warnings.length === 0 ||
  Boolean(await dialog({ title: 'Check this change', fields: list(warnings), button, danger: true, act: () => true }))
