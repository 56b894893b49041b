// Code generated from src/express-rules.js by "npm run generate". DO NOT EDIT.
"use strict";
const { builtInType } = require("./encoding.js");
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);
const isSet = (value) => value !== undefined && value !== null;
const propertyOf = (value, name) => (Object.hasOwn(Object(value), name) ? Object(value)[name] : undefined);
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
function mergeSession({ fields: before, loaded, assigned }, after, stored, loginFields) {
  const login = loginFields ?? (isSet(propertyOf(before.passport, "user")) ? ["passport"] : undefined);
  const isLoggedOut = login?.some((name) => !isEqual(before[name], withoutRemoved([before[name], before[name], before[name], stored[name]])));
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
const hasChanges = ({ fields, assigned }, after) => Boolean(assigned?.size) || !isEqual(fields, { ...after, cookie: fields.cookie });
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
module.exports = { mergeSession, hasChanges, isUpToDate };
