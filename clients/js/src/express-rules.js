// The rules that combine a request's web session with the stored session. This module does no I/O.
// README.md states the rule by which a save stores fields and keeps a logout.

import { builtInType } from "./encoding.js";

/** @typedef {{expires?: string | null, originalMaxAge?: number | null}} Cookie */
/** @typedef {{cookie: Cookie, [field: string]: unknown}} Fields A session after a round trip through JSON. */
/** @typedef {{fields: Fields, assigned?: string[]}} Snapshot A session object at its last load or save, and the fields assigned since. */

// express-session recomputes originalMaxAge from two readings of the clock, so a smaller difference is not a change.
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;

/** @type {(a: unknown, b: unknown) => boolean} */
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);

/** @type {(value: unknown) => boolean} */
const isCleared = (value) => value === undefined || value === null || value === false;

/** @type {(value: unknown, name: string) => unknown} */
const propertyOf = (value, name) => (Object.hasOwn(Object(value), name) ? Object(value)[name] : undefined);

/** @type {(snapshot: Snapshot, after: Fields) => string[]} */
const changedFields = ({ fields: before, assigned = [] }, after) =>
  Object.keys({ ...before, ...after }).filter((name) => assigned.includes(name) || !isEqual(propertyOf(before, name), propertyOf(after, name)));

/** @type {(a: Fields, b: Fields) => boolean} The cookies may differ. */
export const hasSameFields = (a, b) => isEqual(a, { ...b, cookie: a.cookie });

/**
 * Applies the changes between `snapshot` and `after` to `stored`. Throws if that would undo another request's removal.
 * @param {Snapshot} snapshot
 * @param {Fields} after
 * @param {Fields} stored
 * @returns {Fields}
 */
export function mergeSession(snapshot, after, stored) {
  const merged = new Map(Object.entries(stored));
  for (const name of changedFields(snapshot, after)) {
    const [before, own, current] = [snapshot.fields, after, stored].map((fields) => propertyOf(fields, name));

    // connect-flash removes the messages that it has shown, which must not block a newer message.
    const isExempt = name === "flash" || name === "cookie";
    if (!isExempt && restoresValue(before, own, current)) {
      throw new Error(`Another request has removed the field ${JSON.stringify(name)} or a part of it. Reload the session before you set that field.`);
    }

    if (own === undefined) merged.delete(name);
    else merged.set(name, own);
  }

  return { ...Object.fromEntries(merged), cookie: mergeCookie(snapshot.fields.cookie, after.cookie, stored.cookie) };
}

/**
 * Reports whether `own` has a value, at any depth, that another request has removed or set to null or false.
 * @param {unknown} before
 * @param {unknown} own
 * @param {unknown} stored
 * @returns {boolean}
 */
function restoresValue(before, own, stored) {
  if (isCleared(before) || isCleared(own)) return false;
  if (isCleared(stored)) return true;
  if (builtInType(own) !== "Object") return false;

  return Object.entries(Object(own)).some(([name, value]) => restoresValue(propertyOf(before, name), value, propertyOf(stored, name)));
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
    hasSameFields(stored, merged)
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
