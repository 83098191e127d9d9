// A small virtual DOM. Pages describe their content with h on every draw; render changes only what differs from the last
// draw. A refresh keeps the focus, the selection, the scroll position and text that is being typed.

import { root } from './api.js'

// h describes an element: h('td', {class: 'number'}, 12), h('p', 'a text'). Children are descriptions, texts or arrays of these;
// null, undefined and false are skipped. A text always becomes a text node, so names and records are never parsed as HTML.
export function h(tag, props, ...children) {
  if (props === null || typeof props !== 'object' || Array.isArray(props) || props.tag) {
    children.unshift(props)
    props = {}
  }
  return { tag, props, children: children.flat(Infinity).filter(c => c !== null && c !== undefined && c !== false && c !== '') }
}

// render updates the content of an element to match the descriptions.
export function render(parent, ...children) {
  const focused = document.activeElement
  fill(parent, h('', {}, ...children).children)
  // Moving an element in the document takes its focus away.
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({ preventScroll: true })
}

// described is the property of a node with its last description.
const described = Symbol('described')

const keyOf = node => node[described]?.props?.key

// fill updates the children of an element. A description with a key reuses the node with the same key, wherever it is; one
// without a key reuses the next node if that is alike.
function fill(parent, children) {
  const keys = new Set(), byKey = new Map()
  for (const child of children) if (child.props?.key !== undefined) keys.add(child.props.key)
  if (keys.size > 0) for (const node of parent.childNodes) if (keyOf(node) !== undefined) byKey.set(keyOf(node), node)

  let next = parent.firstChild
  for (const child of children) {
    while (next && keyOf(next) !== undefined && !keys.has(keyOf(next))) next = remove(next)
    const key = child.props?.key
    let node = key === undefined ? next : byKey.get(key)
    if (node && keyOf(node) === key && alike(node, child)) {
      update(node, child)
      if (node === next) next = next.nextSibling
      else parent.insertBefore(node, next)
    } else {
      parent.insertBefore(create(parent, child), next)
    }
  }
  while (next) next = remove(next)
}

function remove(node) {
  const next = node.nextSibling
  node.remove()
  return next
}

// Controls with different names are never alike, so that text typed into one does not appear in the other.
const alike = (node, child) => child.tag
  ? node[described]?.tag === child.tag && node[described].props.name === child.props.name
  : node.nodeType === Node.TEXT_NODE

function create(parent, child) {
  if (!child.tag) return document.createTextNode(child)
  const space = child.tag === 'svg' ? 'http://www.w3.org/2000/svg' : parent.namespaceURI
  const node = document.createElementNS(space, child.tag)
  node[described] = { tag: child.tag, props: {} }
  update(node, child)
  return node
}

function update(node, child) {
  if (!child.tag) {
    if (node.data !== String(child)) node.data = child
    return
  }
  if (node[described] === child) return // a description that the page keeps, since it is large
  const before = node[described].props
  node[described] = child
  fill(node, child.children)
  // Props come after the children: a select accepts only a value of its options. A value is set only when the description
  // changes, so text that the user typed stays.
  for (const name in before) if (!(name in child.props)) set(node, name, undefined)
  for (const name in child.props) if (before[name] !== child.props[name]) set(node, name, child.props[name])
}

function set(node, name, value) {
  const nothing = value === undefined || value === null || value === false
  if (name === 'key') return
  if (name.startsWith('on')) node[name] = nothing ? null : value
  else if (name === 'value' && node.localName !== 'option' && node.localName !== 'li') node.value = nothing ? '' : value
  else if (name === 'checked') node.checked = !nothing
  else if (name === 'width') node.style.width = nothing ? '' : value // the Content-Security-Policy forbids style attributes
  else if (nothing) node.removeAttribute(name)
  else if ((name === 'href' || name === 'src') && value.startsWith('/')) node.setAttribute(name, root + value)
  else node.setAttribute(name, value === true ? '' : value)
}
