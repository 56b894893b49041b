// Code generated from src/session.js by "npm run generate". DO NOT EDIT.
"use strict";
const MAX_TOKENS_PER_REQUEST = 8;
const MAX_IMPORTED_TOKENS = 1024;
const MAX_KEYS = 10_000; // Beyond this number, the session forgets its oldest key.
const LIFETIME_SECONDS = 300;
const EXPORT_PREFIX = "s1.";
class SessionTokens {
  #keys = new Map();
  constructor(exported) {
    if (!exported) return;
    for (const { k: path, t: tokens, e: expires } of parseExported(exported)) {
      this.#store(path, tokens, Math.min(expires, unixSeconds() + LIFETIME_SECONDS));
    }
  }
  get(path) {
    const key = this.#keys.get(path);
    return key && key.expires >= unixSeconds() ? key.tokens : [];
  }
  replace(path, replaced, token) {
    const kept = this.get(path).filter((other) => other !== token && !replaced.includes(other));
    this.#store(path, [...kept, token], unixSeconds() + LIFETIME_SECONDS);
  }
  export() {
    const keys = [...this.#keys]
      .filter(([, { expires }]) => expires >= unixSeconds())
      .map(([path, { tokens, expires }]) => ({ k: path, t: tokens, e: expires }));
    return EXPORT_PREFIX + btoa(JSON.stringify(keys)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  }
  #store(path, tokens, expires) {
    this.#keys.delete(path);
    this.#keys.set(path, { tokens, expires });
    if (this.#keys.size > MAX_KEYS) {
      const [oldest] = this.#keys.keys();
      this.#keys.delete(oldest);
    }
  }
}
function unixSeconds() {
  return Math.floor(Date.now() / 1000);
}
function parseExported(text) {
  try {
    const keys = JSON.parse(atob(text.slice(EXPORT_PREFIX.length).replaceAll("-", "+").replaceAll("_", "/")));
    if (!text.startsWith(EXPORT_PREFIX) || !keys.every(isValidKey)) throw new Error("a prefix, key or token is invalid");
    return keys;
  } catch (cause) {
    throw new TypeError("The text is not an exported session. Start a new session instead.", { cause });
  }
}
function isValidKey({ k: path, t: tokens, e: expires }) {
  const hasValidTokens = tokens.every((token) => typeof token === "string" && /^[\w-]+$/.test(token));
  const hasValidPath = typeof path === "string" && /^[!-~]+$/.test(path);
  return hasValidPath && hasValidTokens && tokens.length <= MAX_IMPORTED_TOKENS && Number.isInteger(expires);
}
module.exports = { MAX_TOKENS_PER_REQUEST, SessionTokens };
