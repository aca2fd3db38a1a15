// Who uses the page: signing in and out, and the name in the header.

import { forgetToken, setToken, token } from "../base/api.js";
import { checkbox, form, h, input, update } from "../base/dom.js";
import { mayForAll, readIdentity } from "../base/roles.js";
import { mark } from "../base/states.js";
import { short } from "../base/text.js";
import { dropDrafts } from "./drafts.js";

const MAX_AGE_MS = 60_000;

let reading = null;
let readAt = 0;
// Another tab may have changed the token.
let readWith;
let hasShown = false;

/**
 * Reads and shows who the caller is, unless that was done lately.
 * @returns {Promise<void>}
 */
export function showIdentity() {
  if (Date.now() - readAt > MAX_AGE_MS || readWith !== token()) {
    readAt = Date.now();
    readWith = token();
    for (const button of document.querySelectorAll(".sign-out")) {
      button.hidden = !token();
      button.onclick = signOut;
    }
    reading = readIdentity().then(show);
  }
  return reading;
}

/** Makes the next `showIdentity` ask the agent. */
export function doubtIdentity() {
  readAt = 0;
}

/**
 * The form that asks for a token.
 * @param {Error} failure why the agent has refused the last request
 * @param {() => void} then
 * @returns {Element}
 */
export function signInForm({ message }, then) {
  update(document.getElementById("caller"), []);
  const enter = (values) => {
    setToken(values.token.trim(), Boolean(values.remember));
    then();
  };
  return h("section.card.sign-in", h("h2", "Sign in"),
    h("p", token() ? mark("warning", message) : "Enter your token for this cluster."),
    form(enter,
      input("token", "Token", "", { type: "password", required: true, pattern: "[ -~]+" }),
      checkbox("remember", "Stay signed in on this browser"), h("button.main", "Sign in")));
}

function signOut() {
  forgetToken();
  location.reload();
}

// What the tab has kept, such as drafts with secrets, must not pass to the next person.
function forgetOtherCaller(caller) {
  const isOther = (sessionStorage.caller ?? caller) !== caller;
  if (isOther) dropDrafts();
  sessionStorage.caller = caller;
  // An open form has them too.
  if (isOther && hasShown) {
    document.getElementById("main").replaceChildren();
    location.reload();
  }
  hasShown = true;
}

function show({ name, login, via, roles, expires_at: expiry }) {
  forgetOtherCaller(JSON.stringify([name, login, via]));
  const text = [
    login ? `${name} for ${login}` : name,
    roles.map(withScope).join(", "),
    expiry && `expires ${short(expiry)}`,
  ].filter(Boolean).join(" · ");
  update(document.getElementById("caller"), [h("span", { title: text }, text)]);
  document.getElementById("audit-link").hidden = !mayForAll("audit");
}

const withScope = ({ role, jobs, user, node }) => [
  role, jobs?.length > 0 && `for ${jobs.join(" ")}`, user && `as ${user}`, node && `on ${node}`,
].filter(Boolean).join(" ");
