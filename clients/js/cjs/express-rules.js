// Code generated from src/express-rules.js by "npm run generate". DO NOT EDIT.
"use strict";
const { builtInType } = require("./encoding.js");
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);
const isSet = (value) => value !== undefined && value !== null;
const isCleared = (value) => !isSet(value) || value === false;
const propertyOf = (value, name) => (Object.hasOwn(Object(value), name) ? Object(value)[name] : undefined);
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
function mergeSession({ fields: before, loaded, assigned = [] }, after, stored, loginFields) {
  const login = loginFields ?? (isSet(propertyOf(before.passport, "user")) ? ["passport"] : undefined);
  const isLoggedOut = login?.some((name) => isSet(before[name]) && !isEqual(before[name], stored[name]));
  const merged = new Map(Object.entries(stored));
  const refused = [];
  for (const name of Object.keys({ ...before, ...after })) {
    const isAssigned = assigned.includes(name);
    const refuse = () => refused.push(name);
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
function restoresValue(before, merged, stored) {
  if (isCleared(before) || isCleared(merged)) return false;
  if (isCleared(stored)) return true;
  if (builtInType(merged) !== "Object") return false;
  return Object.entries(Object(merged)).some(([name, value]) => restoresValue(propertyOf(before, name), value, propertyOf(stored, name)));
}
function mergeKeepingRemovals(before, after, stored) {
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
function applyRemovals(before, own, stored) {
  if (isSet(before) && !isSet(stored)) return stored;
  if ([before, own, stored].some((value) => builtInType(value) !== "Object")) return own;
  const entries = Object.entries(Object(own));
  return Object.fromEntries(entries.map(([name, value]) => [name, applyRemovals(propertyOf(before, name), value, propertyOf(stored, name))]));
}
function mergeCookie(before, after, stored) {
  const isChanged = !hasSameSettings(before, after);
  const isExtension = hasSameSettings(stored, after) && (after.expires ?? "") > (stored.expires ?? "");
  return isChanged || isExtension ? after : stored;
}
const addsValue = (before, own) =>
  builtInType(own) === "Object"
    ? Object.entries(Object(own)).some(([name, value]) => addsValue(propertyOf(before, name), value))
    : !isCleared(own) && !isEqual(before, own);
const hasNewValues = ({ fields, assigned }, after) =>
  Object.keys(after).some((name) => name !== "cookie" && addsValue(assigned?.includes(name) ? undefined : fields[name], after[name]));
function isUpToDate(stored, remaining, merged, ttl) {
  return (
    Math.abs(ttl - remaining) < Math.min(ttl / 100, MAX_EXPIRY_SLACK) &&
    hasSameSettings(stored.cookie, merged.cookie) &&
    isEqual(stored, { ...merged, cookie: stored.cookie })
  );
}
function hasSameSettings(a, b) {
  const [first, second] = [a, b].map((cookie) => ({ ...cookie, expires: Boolean(cookie.expires), originalMaxAge: undefined }));
  return isEqual(first, second) && Math.abs((a.originalMaxAge ?? 0) - (b.originalMaxAge ?? 0)) < MAX_AGE_DRIFT;
}
module.exports = { mergeSession, mergeKeepingRemovals, hasNewValues, isUpToDate };
