// The rules that combine a request's web session with the stored session. This module does no I/O.
// docs/develop/web-sessions.md states the rule by which a save stores fields and keeps a logout.

import { builtInType } from "./encoding.js";

/** @typedef {{expires?: string | null, originalMaxAge?: number | null}} Cookie */
/** @typedef {{cookie: Cookie, [field: string]: unknown}} Fields A session after a round trip through JSON. */
/** @typedef {{fields: Fields, loaded?: object, assigned?: Set<string>}} Snapshot A session object at its last load or save. */

// express-session recomputes originalMaxAge from two readings of the clock, so a smaller difference is not a change.
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;

/** @type {(a: unknown, b: unknown) => boolean} */
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);

/** @type {(value: unknown) => boolean} */
const isSet = (value) => value !== undefined && value !== null;

/** @type {(value: unknown, name: string) => unknown} */
const propertyOf = (value, name) => (Object.hasOwn(Object(value), name) ? Object(value)[name] : undefined);

/**
 * Returns `own` without the guarded properties, at any depth, that another request has removed.
 * @param {unknown[]} versions
 * @param {() => void} [refuse] Is called if `own` has changed or assigned such a property.
 * @returns {unknown}
 */
function withoutRemoved(versions, refuse, isAssigned = false) {
  const [guarded, before, own, stored] = versions;
  if ([guarded, before, own].every(isSet) && !isSet(stored)) {
    if (isAssigned || !isEqual(before, own)) refuse?.();
    return stored;
  }
  if (versions.some((value) => builtInType(value) !== "Object")) return own;
  const versionsOf = (/** @type {string} */ name) => versions.map((value) => propertyOf(value, name));
  return Object.fromEntries(Object.keys(Object(own)).map((name) => [name, withoutRemoved(versionsOf(name), refuse)]));
}

/**
 * Applies the changes between `snapshot` and `after` to `stored`.
 * @param {Snapshot} snapshot
 * @param {Fields} after
 * @param {Fields} stored
 * @param {readonly string[]} [loginFields]
 * @returns {{merged: Fields, isComplete: boolean}}
 */
export function mergeSession({ fields: before, loaded, assigned }, after, stored, loginFields) {
  const login = loginFields ?? (isSet(propertyOf(before.passport, "user")) ? ["passport"] : undefined);
  const isLoggedOut = login?.some((name) => !isEqual(before[name], withoutRemoved([before[name], before[name], before[name], stored[name]])));
  // connect-flash removes the messages that it has shown, which must not discard a newer message.
  const guarded = { ...(login ? isLoggedOut && before : loaded), flash: undefined };
  const [old, own, merged] = [before, after, stored].map((fields) => new Map(Object.entries(fields)));
  let isComplete = true;
  const refuse = () => (isComplete = false);
  for (const name of new Set([...old.keys(), ...own.keys()])) {
    if (!own.has(name)) merged.delete(name);
    else if (name === "cookie" || (!assigned?.has(name) && isEqual(old.get(name), own.get(name)))) continue;
    else merged.set(name, withoutRemoved([guarded, before, after, stored].map((fields) => propertyOf(fields, name)), refuse, true));
  }
  const isChanged = !hasSameSettings(before.cookie, after.cookie);
  const isExtension = hasSameSettings(stored.cookie, after.cookie) && (after.cookie.expires ?? "") > (stored.cookie.expires ?? "");
  return { merged: { ...Object.fromEntries(merged), cookie: isChanged || isExtension ? after.cookie : stored.cookie }, isComplete };
}

/** @type {(snapshot: Snapshot, after: Fields) => boolean} */
export const hasChanges = ({ fields, assigned }, after) => Boolean(assigned?.size) || !isEqual(fields, { ...after, cookie: fields.cookie });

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
