// Conveniences on top of pages that work without a script: local times, copy buttons, expanding rows, pausing, and the key "/".
/// <reference lib="dom" />
/// <reference lib="dom.iterable" />
/* global document, getSelection, history, location, navigator, DOMParser, HTMLElement, HTMLFormElement, HTMLTextAreaElement, MutationObserver */
'use strict'

/** @param {string} selector @returns {HTMLElement | null} */
const find = (selector) => document.querySelector(selector)

/** Length of a query in an address. Servers and proxies limit the headers, which have the address twice. */
const ADDRESS_MAX = 4000

let isPaused = false
/** Last message of a tail or a search during a pause. Each replaces the one before, and none is sent again. */
let held = ''

/** Shows times in the browser's time zone, with the offset that lets a form read them back. */
function localizeTimes() {
  for (const element of document.querySelectorAll('time[data-local]')) {
    const at = new Date(element.getAttribute('datetime') ?? '')
    if (Number.isNaN(at.getTime())) continue
    const offsetMs = -Math.round(at.getTimezoneOffset()) * 60_000
    const local = new Date(at.getTime() + offsetMs).toISOString().slice(0, -1).replace('T', ' ')
    const offset = (offsetMs < 0 ? '-' : '+') + new Date(Math.abs(offsetMs)).toISOString().slice(11, 16)
    const text = local + (offsetMs === 0 ? ' UTC' : offset)
    if (element.textContent !== text) element.textContent = text
  }
}

/** @param {boolean} isOffline */
function setOffline(isOffline) {
  find('#offline')?.toggleAttribute('hidden', !isOffline)
}

/** Changes a button's word, which also starts its name for screen readers. @param {HTMLElement} button @param {string} word */
function relabel(button, word) {
  button.textContent = word
  button.ariaLabel = button.ariaLabel?.replace(/^\w+/, word) ?? null
}

/** @param {HTMLElement} button */
async function copy(button) {
  const source = button.previousElementSibling
  if (!source) return
  try {
    await navigator.clipboard.writeText(source.textContent ?? '')
    relabel(button, 'Copied')
  } catch {
    // The clipboard API needs HTTPS or localhost.
    getSelection()?.selectAllChildren(source)
    relabel(button, 'Selected')
  }
  setTimeout(() => relabel(button, 'Copy'), 1500)
}

/** @param {Element} details */
function collapse(details) {
  details.previousElementSibling?.querySelector('.expand')?.setAttribute('aria-expanded', 'false')
  details.remove()
}

/** @param {boolean} pauses */
function setPaused(pauses) {
  isPaused = pauses
  find('#pause')?.replaceChildren(isPaused ? 'Resume updates' : 'Pause updates')
  find('#pause')?.toggleAttribute('hidden', !isPaused && !find('#live, #stream[data-tail]'))
  if (isPaused) return
  document.querySelectorAll('.expanded').forEach(collapse)
  const sourceElement = find('#stream')
  const { htmx } = /** @type {{ htmx?: { swap(context: object): Promise<void> } }} */ (globalThis)
  if (held && sourceElement) void htmx?.swap({ text: held, sourceElement, target: find('#results'), swap: 'innerMorph' })
  held = ''
}

/** Shows or hides the parts of a record's page below its row. @param {HTMLTableRowElement | null} row */
async function toggle(row) {
  const page = row?.querySelector('a')?.href
  if (!row || !page) return
  if (row.nextElementSibling?.matches('.expanded')) {
    collapse(row.nextElementSibling)
    if (!find('.expanded')) setPaused(false)
    return
  }
  // An update would replace the rows.
  if (find('#stream[data-tail], #results:not(.stopped) .running')) setPaused(true)
  const details = Object.assign(document.createElement('tr'), { className: 'expanded' })
  const cell = Object.assign(details.insertCell(), { colSpan: row.cells.length, textContent: 'Loading…' })
  row.after(details)
  row.querySelector('.expand')?.setAttribute('aria-expanded', 'true')
  try {
    const loaded = new DOMParser().parseFromString(await (await fetch(page)).text(), 'text/html')
    for (const link of loaded.querySelectorAll('a[href]')) {
      link.setAttribute('href', new URL(link.getAttribute('href') ?? '', page).href)
    }
    const parts = loaded.querySelectorAll('.heading .actions, .parts, main [role=alert]')
    cell.replaceChildren(...(parts.length > 0 ? parts : [loaded.body.textContent ?? '']))
  } catch {
    cell.textContent = 'The node does not respond. Try again.'
  }
}

document.addEventListener('submit', ({ target }) => {
  if (!(target instanceof HTMLFormElement) || !target.matches('#query')) return
  const query = new URLSearchParams({ q: target.querySelector('textarea')?.value ?? '' })
  target.method = query.toString().length > ADDRESS_MAX ? 'post' : 'get'
})

document.addEventListener('click', (event) => {
  const target = event.target
  if (!(target instanceof HTMLElement)) return
  if (target.matches('[data-copy]')) {
    void copy(target)
  } else if (target.matches('#pause')) {
    setPaused(!isPaused)
  } else if (target.matches('.expand') || (target.matches('.line, .line code') && getSelection()?.isCollapsed)) {
    void toggle(target.closest('tr'))
  } else if (target.matches('[data-stop]')) {
    // The stream ends with its element.
    find('#stream')?.remove()
    find('#results')?.classList.add('stopped')
  }
})

document.addEventListener('keydown', (event) => {
  const target = event.target
  if (!(target instanceof HTMLElement)) return
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey) && target instanceof HTMLTextAreaElement) {
    target.form?.requestSubmit()
  } else if (event.key === '/' && !event.ctrlKey && !event.metaKey && !target.matches('input, textarea, select')) {
    event.preventDefault()
    find('#find')?.focus()
  }
})

// A refresh would also remove the user's selection.
document.addEventListener('htmx:config:request', (event) => {
  const isPoll = event.target === find('#live')
  if (isPoll && (isPaused || document.hidden || getSelection()?.isCollapsed === false)) event.preventDefault()
})
document.addEventListener('htmx:sse:before:message', (event) => {
  if (isPaused) held = /** @type {CustomEvent} */ (event).detail.message.data || held
  if (isPaused || !find('#stream')) event.preventDefault()
})
for (const name of ['htmx:error', 'htmx:response:error', 'htmx:sse:error']) {
  document.addEventListener(name, () => setOffline(true))
}
document.addEventListener('htmx:after:swap', () => setOffline(false))

setPaused(false)
localizeTimes()
new MutationObserver(localizeTimes).observe(document.body, { subtree: true, childList: true, characterData: true })

// A reload must not repeat the confirmation of an action.
const address = new URL(location.href)
if (address.searchParams.has('done')) {
  address.searchParams.delete('done')
  history.replaceState(null, '', address)
}
