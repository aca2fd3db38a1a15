// Makes and updates elements. Nothing here parses HTML: a string is always shown as text.

const SVG = ["svg", "g", "rect", "text", "title"];
const EVENTS = ["onclick", "oninput", "onsubmit", "onblur"];

// Control characters, and those that can disguise the content of a string.
const HIDDEN = /[\0-\x08\x0b-\x1f\x7f\u202a-\u202e\u2066-\u2069]/g;
// The Unicode block with a symbol for each ASCII control character.
const CONTROL_PICTURES = 0x2400;

/** Replaces hidden characters with symbols that can be seen. */
export const visible = (text) => String(text).replace(HIDDEN, (found) => {
  const code = found.charCodeAt(0);
  if (code < 32) return String.fromCharCode(CONTROL_PICTURES + code);
  return `[U+${code.toString(16).toUpperCase()}]`;
});

/**
 * Makes an element: h("a.name", {href: "#/"}, "Now"), or without attributes h("b", "Now"). What is
 * null or false is left out. `key` tells the rows of a list apart when they are updated.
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
  const parts = children.flat(Infinity).filter(Boolean);
  node.append(...parts.map((part) => (part instanceof Node ? part : shown(part))));
  return node;
}

export const section = (title, ...children) => h("section", h("h2", title), children);

/** A field of a form. Its label is also its placeholder. */
export const input = (name, label, value, more) =>
  h("input",
    { name, value, autocomplete: "off", "aria-label": label, placeholder: label, ...more });

/** A form. `submit` gets the values of its fields. */
export const form = (submit, ...children) => h("form.tools", {
  onsubmit: (event) => {
    event.preventDefault();
    submit(Object.fromEntries(new FormData(event.target)));
  },
}, children);

/** A group of links with one selected: each is a label, a URL, and whether it is selected. */
export const choices = (label, links) => h("nav.filters", { "aria-label": label },
  links.map(([text, href, isHere]) => h("a", { href, "aria-current": isHere && "true" }, text)));

/** A table. Each row has a key, and then its cells; those that are null are left out. */
export const table = (heads, rows) => h("table",
  heads && h("thead", h("tr", heads.map((head) => h("th", head)))),
  h("tbody", rows.map(([key, ...cells]) => h("tr", { key },
    cells.filter((cell) => cell !== null).map((cell) => h("td", cell))))));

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
 * moves while the pointer or the focus is in its table.
 */
export function update(parent, wanted, isByTimer) {
  const old = named(parent.childNodes);
  const isInUse = isByTimer && parent.matches("tbody:is(:hover, :focus-within)");
  const next = [...named(wanted.flat(Infinity).filter(Boolean))].map(([name, fresh]) => {
    const known = old.get(name);
    if (known && known !== fresh) change(known, fresh, isByTimer);
    return known ?? fresh;
  });
  if (isInUse) return;
  for (const child of old.values()) if (!next.includes(child)) child.remove();
  next.forEach((node, at) => {
    if (parent.childNodes[at] !== node) parent.insertBefore(node, parent.childNodes[at]);
  });
}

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
  for (const event of EVENTS) old[event] = fresh[event];
  update(old, [...fresh.childNodes], isByTimer);
}
