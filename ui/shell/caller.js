// Who uses the page: signing in and out, and the name in the header.

import { followSignOut, forgetToken, isLocal, now, setToken, token } from "../base/api.js";
import { checkbox, form, h, input, update } from "../base/dom.js";
import { mayForAll, readIdentity, stillHas } from "../base/roles.js";
import { mark } from "../base/states.js";
import { short } from "../base/text.js";
import { dropDrafts } from "./drafts.js";

let reading = null;
// Another tab may have changed the token.
let readWith;
let hasShown = false;
let expiresAt = Infinity;

/**
 * Reads and shows who the caller is, unless that is known.
 * @returns {Promise<void>}
 */
export function showIdentity() {
  if (!reading || readWith !== token()) {
    readWith = token();
    reading = checkIdentity();
  }
  return reading;
}

/** Makes the next `showIdentity` ask the agent. */
export function doubtIdentity() {
  reading = null;
}

/**
 * Asks the agent who the caller is. Loads the page again for another one, or one with fewer rights.
 * @returns {Promise<void>}
 */
export async function checkIdentity() {
  const sent = token();
  offerSignOut();
  const identity = await readIdentity();
  if (sent === token()) show(identity);
}

/**
 * Says once that the token has ended, as far as that is known without the agent.
 * @returns {?{status: number, message: string}} like a refusal by the agent
 */
export function takeEndOfToken() {
  const isSignedOut = followSignOut();
  if (!isSignedOut && now() < expiresAt) return null;
  expiresAt = Infinity;
  if (isSignedOut) dropDrafts();
  offerSignOut();
  return { status: 401, message: "The token has expired" };
}

/**
 * The form that asks for a token.
 * @param {Error} failure why the agent has refused the last request
 * @param {() => void} then
 * @returns {Element}
 */
export function signInForm({ message }, then) {
  const request = isLocal() ? "Open the whole address that bellwether ui has printed."
    : "Enter your token for this cluster.";
  const enter = (values) => {
    // The agent may have refused the former token before this page has noticed its end.
    expiresAt = Infinity;
    setToken(values.token.trim(), Boolean(values.remember));
    then();
  };
  return h("section.card.sign-in", h("h2", "Sign in"),
    h("p", token() ? mark("warning", message) : request),
    !isLocal() && form(enter,
      input("token", "Token", "", { type: "password", required: true, pattern: "[ -~]+" }),
      checkbox("remember", "Stay signed in on this browser"), h("button.main", "Sign in")));
}

function offerSignOut() {
  for (const button of document.querySelectorAll(".sign-out")) {
    button.hidden = !token();
    button.onclick = () => {
      forgetToken();
      followSignOut();
      startAfresh();
    };
  }
}

// Views, forms and dialogs keep much in memory. The agent may take long to send the page.
function startAfresh() {
  dropDrafts();
  document.body.hidden = true;
  document.getElementById("main").replaceChildren();
  location.reload();
}

// What the tab has kept, such as drafts with secrets, is for one person with certain rights.
function forgetOtherCaller(caller, roles) {
  const isOther = sessionStorage.caller !== caller
    || !JSON.parse(sessionStorage.roles ?? "[]").every(stillHas);
  Object.assign(sessionStorage, { caller, roles: JSON.stringify(roles) });
  if (isOther && hasShown) startAfresh();
  else if (isOther) dropDrafts();
  hasShown = true;
}

function show({ name, login, via, roles, expires_at: expiry }) {
  forgetOtherCaller(JSON.stringify([name, login, via]), roles);
  expiresAt = expiry ? Date.parse(expiry) : Infinity;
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
