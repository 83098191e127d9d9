// Settings as text: one name=value per line, or JSON.

// read parses settings. JSON may also have the form of Connect's REST API: {"name": …, "config": {…}}.
export function read(text) {
  if (text.trimStart().startsWith('{')) {
    const all = JSON.parse(text), settings = all.config?.constructor === Object ? all.config : all
    return Object.fromEntries(Object.entries(settings).map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)]))
  }
  const out = {}
  for (const line of text.split('\n').map(l => l.trim())) {
    if (line === '' || line.startsWith('#')) continue
    const at = line.indexOf('=')
    if (at < 1) throw new Error(`“${line}” is not a setting. Write name=value.`)
    out[line.slice(0, at).trim()] = line.slice(at + 1).trim()
  }
  return out
}

// write returns settings as text that read parses: JSON if a value has line breaks or surrounding spaces, else lines.
export function write(settings) {
  const all = Object.entries(settings)
  if (all.some(([name, value]) => /[\r\n]/.test(value) || value !== value.trim() || /^#|=|^\s|\s$/.test(name))) return JSON.stringify(settings, null, 2)
  return all.map(([name, value]) => `${name}=${value}`).join('\n')
}
