// Builds elements. A string always becomes a text node.

import { sentence } from "./format.js";

/** @typedef {Node | string | false} Child */

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string} className
 * @param {Child[]} children
 */
export function element(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  fill(made, ...children);
  return made;
}

/**
 * @param {Element} parent
 * @param {Child[]} children
 */
export function fill(parent, ...children) {
  parent.replaceChildren(...children.filter((child) => child !== false));
}

/**
 * @param {string} className
 * @param {() => void} onClick
 * @param {Child[]} children
 */
export function button(className, onClick, ...children) {
  const made = element("button", className, ...children);
  made.type = "button";
  made.addEventListener("click", onClick);
  return made;
}

/** @param {string} id */
export function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`the page has no element ${id}`);
  return found;
}

/**
 * Marks one of several buttons as chosen.
 * @param {Element} parent
 * @param {Element | null} chosen
 */
export function press(parent, chosen) {
  for (const one of parent.querySelectorAll("button")) one.setAttribute("aria-pressed", String(one === chosen));
}

/**
 * Shows what a message has in backticks as code.
 * @param {string} message
 */
export const withCode = (message) => message.split(/`([^`]+)`/).map((part, index) => (index % 2 ? element("code", "", part) : part));

/** @param {string} text */
export const hint = (text) => element("p", "hint", ...withCode(text));

/** @param {string} text */
export const notice = (text) => element("p", "notice", element("span", "", ...withCode(text)));

/**
 * Fills a list in which Tab stops once, and the arrow keys move between the buttons.
 * @param {HTMLElement} list
 * @param {Child[]} children
 */
export function fillRows(list, ...children) {
  fill(list, ...children);
  const buttons = [...list.querySelectorAll("button")];
  const stopAt = (/** @type {unknown} */ stop) => buttons.forEach((one) => (one.tabIndex = one === stop ? 0 : -1));
  stopAt(buttons[0]);
  list.addEventListener("focusin", (event) => stopAt(event.target));
  list.addEventListener("keydown", (event) => {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (step === undefined) return;
    event.preventDefault();
    buttons[buttons.findIndex((one) => one === event.target) + step]?.focus();
  });
  return list;
}

/** A part of the page that shows the answer to its latest question, and never that to an earlier one. */
export class Panel {
  #running = new AbortController();

  /** @param {string} id */
  constructor(id) {
    this.element = byId(id);
    this.element.tabIndex = -1;
  }

  /** @param {Child[]} children */
  show(...children) {
    this.#running.abort();
    this.element.removeAttribute("aria-busy");
    // Otherwise the keyboard would start again at the top of the page.
    if (this.element.contains(document.activeElement)) this.element.focus({ preventScroll: true });
    fill(this.element, ...children);
  }

  /**
   * @param {string} waiting What to say meanwhile.
   * @param {(signal: AbortSignal) => Promise<void>} load Calls `show`.
   */
  load(waiting, load) {
    this.show(waiting !== "" && element("p", "hint waiting", waiting));
    this.element.setAttribute("aria-busy", "true");
    const { signal } = (this.#running = new AbortController());
    load(signal).catch((/** @type {unknown} */ error) => {
      if (signal.aborted) return;
      const message = sentence(error instanceof Error ? error.message : String(error));
      const retry = button("", () => this.load(waiting, load), "Try again");
      this.show(element("p", "notice error", element("span", "", ...withCode(message)), retry));
    });
  }
}
