// The rules that combine a request's web session with the stored session. This module does no I/O.
// docs/develop/web-sessions.md states the rule by which a save stores fields and keeps a logout.

import { builtInType } from "./encoding.js";

/** @typedef {{expires?: string | null, originalMaxAge?: number | null}} Cookie */
/** @typedef {{cookie: Cookie, [field: string]: unknown}} Fields A session after a round trip through JSON. */
/** @typedef {{fields: Fields, loaded?: object, assigned?: string[]}} Snapshot A session object at its last load or save. */
/**
 * @typedef {object} Merge
 * @property {Fields} merged
 * @property {string[]} refused The fields for which the save must report an error.
 * @property {string[]} restored The fields that the save restores, although their removal may have been a logout.
 */

// express-session recomputes originalMaxAge from two readings of the clock, so a smaller difference is not a change.
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;

/** @type {(a: unknown, b: unknown) => boolean} */
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);

/** @type {(value: unknown) => boolean} */
const isSet = (value) => value !== undefined && value !== null;

/** @type {(value: unknown) => boolean} */
const isCleared = (value) => !isSet(value) || value === false;

/** @type {(value: unknown, name: string) => unknown} */
const propertyOf = (value, name) => (Object.hasOwn(Object(value), name) ? Object(value)[name] : undefined);

/**
 * Returns `own` without the guarded properties, at any depth, that another request has removed.
 * @param {unknown[]} versions
 * @param {() => void} refuse Is called if `own` has changed or assigned such a property.
 * @param {boolean} isAssigned
 * @returns {unknown}
 */
function withoutRemoved(versions, refuse, isAssigned) {
  const [guarded, before, own, stored] = versions;
  if ([guarded, before, own].every(isSet) && !isSet(stored)) {
    if (isAssigned || !isEqual(before, own)) refuse();
    return stored;
  }
  if (versions.some((value) => builtInType(value) !== "Object")) return own;
  const versionsOf = (/** @type {string} */ name) => versions.map((value) => propertyOf(value, name));
  return Object.fromEntries(Object.keys(Object(own)).map((name) => [name, withoutRemoved(versionsOf(name), refuse, isAssigned)]));
}

/**
 * Applies the changes between `snapshot` and `after` to `stored`.
 * @param {Snapshot} snapshot
 * @param {Fields} after
 * @param {Fields} stored
 * @param {readonly string[]} [loginFields]
 * @returns {Merge}
 */
export function mergeSession({ fields: before, loaded, assigned = [] }, after, stored, loginFields) {
  const login = loginFields ?? (isSet(propertyOf(before.passport, "user")) ? ["passport"] : undefined);
  const isLoggedOut = login?.some((name) => isSet(before[name]) && !isEqual(before[name], stored[name]));
  const merged = new Map(Object.entries(stored));
  /** @type {string[]} */
  const refused = [];
  for (const name of Object.keys({ ...before, ...after })) {
    const isAssigned = assigned.includes(name);
    const refuse = () => refused.push(name);
    // connect-flash removes the messages that it has shown, which must not discard a newer message.
    const guardedFields = name === "flash" || isLoggedOut === false ? {} : isAssigned && !login ? loaded : before;
    const versions = [guardedFields, before, after, stored].map((fields) => propertyOf(fields, name));
    const [guarded, old, own, current] = versions;
    if (own === undefined) merged.delete(name);
    else if (name === "cookie") continue;
    else if (!isEqual(old, own) || (isAssigned && !isSet(guarded))) merged.set(name, withoutRemoved(versions, refuse, isAssigned));
    else if (isAssigned && !isEqual(own, current)) refuse(); // A logout may have set the field to false.
  }

  const possibleLogins = login ? [] : Object.keys(after).filter((name) => name !== "flash");
  const restored = possibleLogins.filter((name) => restoresValue(propertyOf(before, name), merged.get(name), propertyOf(stored, name)));
  const cookie = mergeCookie(before.cookie, after.cookie, stored.cookie);
  return { merged: { ...Object.fromEntries(merged), cookie }, refused, restored };
}

/**
 * Reports whether `merged` has a value, at any depth, that another request has removed or set to null or false.
 * @param {unknown} before
 * @param {unknown} merged
 * @param {unknown} stored
 * @returns {boolean}
 */
function restoresValue(before, merged, stored) {
  if (isCleared(before) || isCleared(merged)) return false;
  if (isCleared(stored)) return true;
  if (builtInType(merged) !== "Object") return false;

  return Object.entries(Object(merged)).some(([name, value]) => restoresValue(propertyOf(before, name), value, propertyOf(stored, name)));
}

/**
 * Applies the changes between `before` and `after` to `stored`, by the rule of the option removalWins.
 * @param {Fields} before
 * @param {Fields} after
 * @param {Fields} stored
 * @returns {Merge}
 */
export function mergeKeepingRemovals(before, after, stored) {
  const merged = new Map(Object.entries(stored));
  for (const name of Object.keys({ ...before, ...after })) {
    const old = propertyOf(before, name);
    const own = propertyOf(after, name);
    if (isEqual(old, own)) continue;

    if (own === undefined) merged.delete(name);
    else if (name === "flash") merged.set(name, own);
    else merged.set(name, applyRemovals(old, own, merged.get(name)));
  }

  const cookie = mergeCookie(before.cookie, after.cookie, stored.cookie);
  return { merged: { ...Object.fromEntries(merged), cookie }, refused: [], restored: [] };
}

/**
 * Returns `own` with every removal that another request has made, at any depth. Unlike in withoutRemoved, not even null
 * replaces a removed property.
 * @param {unknown} before
 * @param {unknown} own
 * @param {unknown} stored
 * @returns {unknown}
 */
function applyRemovals(before, own, stored) {
  if (isSet(before) && !isSet(stored)) return stored;
  if ([before, own, stored].some((value) => builtInType(value) !== "Object")) return own;

  const entries = Object.entries(Object(own));
  return Object.fromEntries(entries.map(([name, value]) => [name, applyRemovals(propertyOf(before, name), value, propertyOf(stored, name))]));
}

/**
 * @param {Cookie} before
 * @param {Cookie} after
 * @param {Cookie} stored
 */
function mergeCookie(before, after, stored) {
  const isChanged = !hasSameSettings(before, after);
  const isExtension = hasSameSettings(stored, after) && (after.expires ?? "") > (stored.expires ?? "");
  return isChanged || isExtension ? after : stored;
}

/**
 * Reports whether `own` has a value that `before` lacks. A logout only removes values, or sets them to null or false.
 * @type {(before: unknown, own: unknown) => boolean}
 */
const addsValue = (before, own) =>
  builtInType(own) === "Object"
    ? Object.entries(Object(own)).some(([name, value]) => addsValue(propertyOf(before, name), value))
    : !isCleared(own) && !isEqual(before, own);

/** @type {(snapshot: Snapshot, after: Fields) => boolean} */
export const hasNewValues = ({ fields, assigned }, after) =>
  Object.keys(after).some((name) => name !== "cookie" && addsValue(assigned?.includes(name) ? undefined : fields[name], after[name]));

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
