// Conveniences on top of pages that work without a script: local times, copy buttons, pausing, and the key "/".
/// <reference lib="dom" />
/// <reference lib="dom.iterable" />
/* global document, getSelection, history, location, navigator, HTMLElement, HTMLTextAreaElement, MutationObserver */
'use strict'

/** @param {string} selector @returns {HTMLElement | null} */
const find = (selector) => document.querySelector(selector)

/** @param {number} value @param {number} digits @returns {string} */
const padded = (value, digits = 2) => String(value).padStart(digits, '0')

let isPaused = false
/** Last message of a tail during a pause. Each replaces the one before, and none is sent again. */
let held = ''

/** Shows times in the browser's time zone. */
function localizeTimes() {
  for (const element of document.querySelectorAll('time[data-local]')) {
    const at = new Date(element.getAttribute('datetime') ?? '')
    if (Number.isNaN(at.getTime())) continue
    const day = `${at.getFullYear()}-${padded(at.getMonth() + 1)}-${padded(at.getDate())}`
    const clock = [at.getHours(), at.getMinutes(), at.getSeconds()].map((part) => padded(part)).join(':')
    const text = `${day} ${clock}.${padded(at.getMilliseconds(), 3)}`
    if (element.textContent !== text) element.textContent = text
  }
}

/** @param {boolean} isOffline */
function setOffline(isOffline) {
  find('#offline')?.toggleAttribute('hidden', !isOffline)
}

/** @param {HTMLElement} button */
async function copy(button) {
  const source = button.previousElementSibling
  if (!source) return
  try {
    await navigator.clipboard.writeText(source.textContent ?? '')
    button.textContent = 'Copied'
  } catch {
    // The clipboard API needs HTTPS or localhost.
    getSelection()?.selectAllChildren(source)
    button.textContent = 'Selected'
  }
  setTimeout(() => (button.textContent = 'Copy'), 1500)
}

document.addEventListener('click', (event) => {
  const target = event.target
  if (!(target instanceof HTMLElement)) return
  if (target.matches('[data-copy]')) {
    void copy(target)
  } else if (target.matches('#pause')) {
    isPaused = !isPaused
    target.textContent = isPaused ? 'Resume updates' : 'Pause updates'
    const sourceElement = find('#stream')
    const { htmx } = /** @type {{ htmx?: { swap(context: object): Promise<void> } }} */ (globalThis)
    if (held && sourceElement) void htmx?.swap({ text: held, sourceElement, target: find('#results'), swap: 'innerMorph' })
    held = ''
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
  const isHeld = isPaused && find('#stream[data-tail]') !== null
  if (isHeld) held = /** @type {CustomEvent} */ (event).detail.message.data || held
  if (isHeld || !find('#stream')) event.preventDefault()
})
for (const name of ['htmx:error', 'htmx:response:error', 'htmx:sse:error']) {
  document.addEventListener(name, () => setOffline(true))
}
document.addEventListener('htmx:after:swap', () => setOffline(false))

find('#pause')?.toggleAttribute('hidden', !find('#live, #stream[data-tail]'))
localizeTimes()
new MutationObserver(localizeTimes).observe(document.body, { subtree: true, childList: true, characterData: true })

// A reload must not repeat the confirmation of an action.
const address = new URL(location.href)
if (address.searchParams.has('done')) {
  address.searchParams.delete('done')
  history.replaceState(null, '', address)
}
