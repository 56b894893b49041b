// The token of whoever uses the page. It stays in this tab's sessionStorage: a browser would send a cookie for other pages too.

import { h } from "./dom.js";

const KEY = "cartwheel-token";

/** wanted says that a node has answered 401; wrong is why the last token was not taken. */
export const session = { token: "", wanted: false, wrong: "" };
try { session.token = sessionStorage.getItem(KEY) || ""; } catch { /* private windows */ }

function keep(token) {
  session.token = token;
  try { if (token) sessionStorage.setItem(KEY, token); else sessionStorage.removeItem(KEY); } catch { /* private windows */ }
}

/** Headers of every request. With X-Requested-With a node does not offer Basic, for which a browser opens its own dialog. */
export const credentials = () => ({ "X-Requested-With": "cartwheel", ...(session.token && { Authorization: `Bearer ${session.token}` }) });

/** Takes note of a 401 to a request with that token. A late answer says nothing of a newer token. */
export function rejected(token) {
  if (token !== session.token) return;
  session.wanted = true;
  if (token) session.wrong = "The node rejected this token. Check that you copied all of it and that it has not been removed.";
  keep("");
}

/** Loading the page again forgets all that was read with the token. */
export function signOut() {
  keep("");
  location.reload();
}

/** The form that asks for a token; it calls next after each try. */
export function signInView(next) {
  function onsubmit(e) {
    e.preventDefault();
    const token = e.currentTarget.elements.token.value.trim(), fits = /^[!-~]+$/.test(token);
    Object.assign(session, { wanted: !fits, wrong: fits ? "" : "This is not a valid token. A token contains only ASCII characters and no spaces." });
    if (fits) keep(token);
    e.currentTarget.reset();
    next();
  }
  return h("form", { class: "sign-in", onsubmit },
    h("h1", {}, "Sign in with a token"),
    h("p", { class: "soft" }, "This cluster requires authentication. The initial admin token is in the file ", h("code", {}, "admin.token"), ". To create more tokens, run ", h("code", {}, "cartwheel token add"), "."),
    isSecureContext ? [
      h("label", {}, "Token", h("input", { name: "token", type: "password", required: true, autofocus: true, autocomplete: "off" })),
      !!session.wrong && h("p", { class: "wrong", role: "alert" }, session.wrong),
      h("button", { class: "main" }, "Sign in"),
      h("small", {}, "The token is stored in this browser tab until you close the tab or sign out."),
    ] : h("p", { class: "wrong", role: "alert" }, "This connection is not encrypted, so your token could be intercepted. Open the console over HTTPS to sign in."));
}
