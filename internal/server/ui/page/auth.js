// Signs the user in and out. The token is kept in this tab's sessionStorage, because a browser would also send a cookie with
// requests from other sites.

import { errorText, form, h } from "./dom.js";

const STORAGE_KEY = "cartwheel-token";

/** signInRequired is set when a node has returned 401. error explains why the last token was rejected. */
export const session = { token: "", signInRequired: false, error: "" };
try { session.token = sessionStorage.getItem(STORAGE_KEY) || ""; } catch { /* storage may be disabled */ }

/** @type {(token: string) => void} An empty token removes the stored one. */
function storeToken(token) {
  session.token = token;
  try { if (token) sessionStorage.setItem(STORAGE_KEY, token); else sessionStorage.removeItem(STORAGE_KEY); } catch { /* storage may be disabled */ }
}

/**
 * Returns the headers that every request needs. X-Requested-With stops the node from offering Basic authentication, for which the
 * browser would open its own dialog.
 * @returns {Object<string, string>}
 */
export const authHeaders = () => ({ "X-Requested-With": "cartwheel", ...(session.token && { Authorization: `Bearer ${session.token}` }) });

/** @type {(token: string) => void} Handles a 401 for a request with this token. A late response must not discard a newer token. */
export function handleUnauthorized(token) {
  if (token !== session.token) return;
  session.signInRequired = true;
  if (token) session.error = "The node rejected this token. Check that you copied all of it and that it has not been removed.";
  storeToken("");
}

/** Discards the token, and reloads the page to clear all data that was read with it. */
export function signOut() {
  storeToken("");
  location.reload();
}

/** @type {(afterSubmit: () => void) => HTMLElement} The sign-in form. It calls afterSubmit after every attempt. */
export function signInView(afterSubmit) {
  function signIn(inputs, event) {
    const token = inputs.token.value.trim(), valid = /^[!-~]+$/.test(token);
    Object.assign(session, { signInRequired: !valid, error: valid ? "" : "This is not a valid token. A token contains only ASCII characters and no spaces." });
    if (valid) storeToken(token);
    event.currentTarget.reset();
    afterSubmit();
  }
  return form({ class: "sign-in" }, signIn,
    h("h1", "Sign in with a token"),
    h("p.soft", "This cluster requires authentication. The initial admin token is in the file ", h("code", "admin.token"), ". To create more tokens, run ", h("code", "cartwheel token add"), "."),
    isSecureContext ? [
      h("label", "Token", h("input", { name: "token", type: "password", required: true, autofocus: true, autocomplete: "off" })),
      errorText(session.error),
      h("button.main", "Sign in"),
      h("small", "The token is stored in this browser tab until you close the tab or sign out."),
    ] : errorText("This connection is not encrypted, so your token could be intercepted. Open the console over HTTPS to sign in."));
}
