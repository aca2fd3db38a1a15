// Makes and updates elements. Nothing here parses HTML: a string is always shown as text.

/** @typedef {Node | string | null | undefined | false | Child[]} Child */

const SVG = ["svg", "g", "line", "path", "rect", "text", "title"];
const EVENTS = ["onblur", "onchange", "onclick", "onclose", "oninput", "onkeydown", "onsubmit"];

// Control characters, and those that can disguise the content of a string.
const HIDDEN = /[\0-\x08\x0b-\x1f\x7f\u202a-\u202e\u2066-\u2069]/g;
// The Unicode block with a symbol for each ASCII control character.
const CONTROL_PICTURES = 0x2400;

/**
 * @param {string} id
 * @returns {Element | null}
 */
export const $ = (id) => document.getElementById(id);

/**
 * Replaces hidden characters with symbols that can be seen.
 * @param {string} text
 * @returns {string}
 */
export const visible = (text) => String(text).replace(HIDDEN, (found) => {
  const code = found.charCodeAt(0);
  if (code < 32) return String.fromCharCode(CONTROL_PICTURES + code);
  return `[U+${code.toString(16).toUpperCase()}]`;
});

/**
 * Makes an element: h("a.name", {href: "#/"}, "Now"), or without attributes h("b", "Now"). What is
 * null or false is left out. `key` tells the rows of a list apart when they are updated.
 * @param {string} tag
 * @param {...(object | Child)} children
 * @returns {Element}
 */
export function h(tag, ...children) {
  const props = children[0]?.constructor === Object ? children.shift() : {};
  const [name, ...classes] = tag.split(".");
  const space = SVG.includes(name) ? "http://www.w3.org/2000/svg" : "http://www.w3.org/1999/xhtml";
  const node = document.createElementNS(space, name);
  // Editable values keep all characters.
  const shown = name === "input" || name === "textarea" ? String : visible;
  if (classes.length) node.setAttribute("class", classes.join(" "));
  for (const [key, value] of Object.entries(props)) {
    if ([null, undefined, false].includes(value)) continue;
    if (key === "key" || EVENTS.includes(key)) node[key] = value;
    else node.setAttribute(key, value === true ? "" : shown(value));
  }
  node.append(...present(children).map((part) => (part instanceof Node ? part : shown(part))));
  return node;
}

/**
 * A part of a view with a heading.
 * @param {Child} title
 * @param {...Child} children
 * @returns {Element}
 */
export const section = (title, ...children) => h("section", h("h2", title), children);

/**
 * A framed part of a view. Its title is also its key.
 * @param {string} title
 * @param {Child} tools what stands beside the title
 * @param {...Child} children
 * @returns {Element}
 */
export const card = (title, tools, ...children) => h("section.card", { key: title },
  h("div.card-head", h("h2", title), tools), children);

/**
 * Terms with their values. A term without a value is left out.
 * @param {Array<[string, Child]>} rows
 * @param {string} [layout] the class of the list
 * @returns {Element}
 */
export const facts = (rows, layout = "facts") => h(`dl.${layout}`,
  rows.filter(([, value]) => present([value]).length)
    .map(([term, value]) => h("div", { key: term }, h("dt", term), h("dd", value))));

/**
 * The parts that are present, with a separator between them.
 * @param {Child[]} parts
 * @param {string} separator
 * @returns {Child[]}
 */
export const joined = (parts, separator) =>
  parts.filter(Boolean).map((part, at) => [at > 0 && separator, part]);

/**
 * A text field with its label.
 * @param {string} name
 * @param {string} label
 * @param {string} [value]
 * @param {object} [attributes]
 * @returns {Element}
 */
export const input = (name, label, value, attributes) => h("label.control", h("span", label),
  h("input", { name, value, autocomplete: "off", ...attributes }));

/**
 * A checkbox with its label.
 * @param {string} name
 * @param {Child} label
 * @param {boolean} [checked]
 * @returns {Element}
 */
export const checkbox = (name, label, checked) =>
  h("label.option", h("input", { type: "checkbox", name, checked }), label);

/**
 * A menu with its label.
 * @param {string} name
 * @param {string} label
 * @param {Array<[string, string]>} options the value and the text of each
 * @param {string} [chosen]
 * @returns {Element}
 */
export const select = (name, label, options, chosen) => h("label.control", h("span", label),
  h("select", { name }, options.map(([value, text]) =>
    h("option", { value, selected: value === chosen }, text))));

/**
 * A form whose fields stand in a row.
 * @param {(values: object) => void} submit gets the values of the fields
 * @param {...Child} children
 * @returns {Element}
 */
export const form = (submit, ...children) => h("form.controls", {
  onsubmit: (event) => {
    event.preventDefault();
    submit(Object.fromEntries(new FormData(event.target)));
  },
}, children);

/**
 * A group of links with one selected.
 * @param {string} label
 * @param {Array<[string, string, boolean]>} links the text, the URL, and whether it is selected
 * @returns {Element}
 */
export const choices = (label, links) => h("nav.choices", { "aria-label": label },
  links.map(([text, href, isHere]) => h("a", { href, "aria-current": isHere && "true" }, text)));

/**
 * A table. Headings and cells that are null are left out. On a phone, where a row has several
 * lines, each cell shows its heading.
 * @param {Child[]} headings
 * @param {Child[][]} rows the key of each row, and then its cells
 * @returns {Element}
 */
export function table(headings, rows) {
  const isThere = (part) => part !== null;
  const heads = headings.filter(isThere).map((heading) => h("th", { scope: "col" }, heading));
  const cell = (content, at) => h("td", { "data-label": heads[at].textContent }, content);
  return h("table", h("thead", h("tr", heads)),
    h("tbody.steady", rows.map(([key, ...cells]) =>
      h("tr", { key }, cells.filter(isThere).map(cell)))));
}

/**
 * Text for screen readers only.
 * @param {string} text
 * @returns {Element}
 */
export const srOnly = (text) => h("span.unseen", text);

/**
 * A share as a length in an SVG picture.
 * @param {number} share from 0 to 1
 * @returns {string}
 */
export const percent = (share) => `${(100 * share).toFixed(2)}%`;

const present = (children) => children.flat(Infinity).filter(Boolean);

// The nodes by their kind and key; those without a key are counted.
function named(nodes) {
  const counts = {};
  return new Map([...nodes].map((node) => {
    const name = node.nodeName;
    counts[name] = (counts[name] ?? 0) + 1;
    return [`${name} ${node.key ?? counts[name]}`, node];
  }));
}

/**
 * Makes the children of `parent` like `wanted`, and changes only what differs. So the focus, the
 * selection, a typed text and an open menu survive. If nobody has asked for the update, no row
 * moves while the pointer or the keyboard is in its list, which has the class `steady`.
 * @param {Element} parent
 * @param {Child[]} wanted
 * @param {boolean} [isByTimer]
 */
export function update(parent, wanted, isByTimer) {
  const old = named(parent.childNodes);
  const isInUse = isByTimer && parent.matches(".steady:is(:hover, :has(:focus-visible))");
  const next = [...named(present(wanted))].map(([name, fresh]) => {
    const known = old.get(name);
    if (known && known !== fresh) change(known, fresh, isByTimer);
    return known ?? fresh;
  });
  if (isInUse) return;
  const kept = new Set(next);
  for (const child of old.values()) if (!kept.has(child)) child.remove();
  next.forEach((node, at) => {
    if (parent.childNodes[at] !== node) parent.insertBefore(node, parent.childNodes[at]);
  });
}

/**
 * Makes a function that gives one element new children, and returns it. A child that keeps its own
 * state, such as a scroll position, needs such parents: `h` would take it off the page.
 * @param {Element} element
 * @returns {(...children: Child[]) => Element}
 */
export const lasting = (element) => (...children) => {
  update(element, children);
  return element;
};

function change(old, fresh, isByTimer) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of [...old.getAttributeNames(), ...fresh.getAttributeNames()]) {
    const value = fresh.getAttribute(name);
    // The user toggles this attribute.
    if (name === "open" || old.getAttribute(name) === value) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  // After a click, the attribute alone has no effect.
  if (old.matches("input.pick")) old.checked = fresh.checked;
  for (const event of EVENTS) old[event] = fresh[event];
  update(old, [...fresh.childNodes], isByTimer);
}
