// The rules that combine a request's web session with the stored session. This module does no I/O.

import { builtInType } from "./encoding.js";

/** @typedef {{expires?: string | null, originalMaxAge?: number | null}} Cookie */
/** @typedef {{cookie: Cookie, [field: string]: unknown}} Fields A session after a round trip through JSON. */

// express-session recomputes originalMaxAge from two readings of the clock, so a smaller difference is not a change.
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;

/** @type {(a: unknown, b: unknown) => boolean} */
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);

/** @type {(value: unknown) => boolean} */
const isSet = (value) => value !== undefined && value !== null;

/**
 * Returns `own` without the properties, at any depth, that another request has removed. Passport logs out in that way.
 * @param {unknown} before
 * @param {unknown} own
 * @param {unknown} stored
 * @returns {unknown}
 */
function withoutRemoved(before, own, stored) {
  if (isSet(before) && !isSet(stored)) return stored;
  const versions = [before, own, stored];
  if (versions.some((value) => builtInType(value) !== "Object")) return own;
  const [old, kept, current] = versions.map((value) => new Map(Object.entries(Object(value))));
  return Object.fromEntries([...kept].map(([name, value]) => [name, withoutRemoved(old.get(name), value, current.get(name))]));
}

/**
 * Applies the differences between `before` and `after` to `stored`. If another request has removed a field, the field stays
 * removed, because some applications log out in that way.
 * @param {Fields} before
 * @param {Fields} after
 * @param {Fields} stored
 * @returns {Fields}
 */
export function mergeSession(before, after, stored) {
  const [old, own, merged] = [before, after, stored].map((fields) => new Map(Object.entries(fields)));
  for (const name of new Set([...old.keys(), ...own.keys()])) {
    if (!own.has(name)) merged.delete(name);
    else if (isEqual(old.get(name), own.get(name))) continue;
    // connect-flash removes the messages that it has shown, which must not discard a newer message.
    else merged.set(name, name === "flash" ? own.get(name) : withoutRemoved(old.get(name), own.get(name), merged.get(name)));
  }
  const isChanged = !hasSameSettings(before.cookie, after.cookie);
  const isExtension = hasSameSettings(stored.cookie, after.cookie) && (after.cookie.expires ?? "") > (stored.cookie.expires ?? "");
  return { ...Object.fromEntries(merged), cookie: isChanged || isExtension ? after.cookie : stored.cookie };
}

/**
 * Reports whether a write would only move the expiry time slightly. Without such writes, parallel requests rarely conflict.
 * @param {Fields} stored
 * @param {number} remaining The remaining lifetime of `stored`.
 * @param {Fields} merged
 * @param {number} ttl The lifetime of `merged`.
 */
export function isUpToDate(stored, remaining, merged, ttl) {
  return (
    Math.abs(ttl - remaining) < Math.min(ttl / 100, MAX_EXPIRY_SLACK) &&
    hasSameSettings(stored.cookie, merged.cookie) &&
    isEqual(stored, { ...merged, cookie: stored.cookie })
  );
}

/**
 * @param {Cookie} a
 * @param {Cookie} b
 */
function hasSameSettings(a, b) {
  const [first, second] = [a, b].map((cookie) => ({ ...cookie, expires: Boolean(cookie.expires), originalMaxAge: undefined }));
  return isEqual(first, second) && Math.abs((a.originalMaxAge ?? 0) - (b.originalMaxAge ?? 0)) < MAX_AGE_DRIFT;
}
