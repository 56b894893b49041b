// Code generated from src/express-rules.js by "npm run generate". DO NOT EDIT.
"use strict";
const { builtInType } = require("./encoding.js");
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);
const isCleared = (value) => value === undefined || value === null || value === false;
const propertyOf = (value, name) => (Object.hasOwn(Object(value), name) ? Object(value)[name] : undefined);
const changedFields = ({ fields: before, assigned = [] }, after) =>
  Object.keys({ ...before, ...after }).filter((name) => assigned.includes(name) || !isEqual(propertyOf(before, name), propertyOf(after, name)));
const hasSameFields = (a, b) => isEqual(a, { ...b, cookie: a.cookie });
function mergeSession(snapshot, after, stored) {
  const merged = new Map(Object.entries(stored));
  for (const name of changedFields(snapshot, after)) {
    const [before, own, current] = [snapshot.fields, after, stored].map((fields) => propertyOf(fields, name));
    const isExempt = name === "flash" || name === "cookie";
    if (!isExempt && restoresValue(before, own, current)) {
      throw new Error(`Another request has removed the field ${JSON.stringify(name)} or a part of it. Reload the session before you set that field.`);
    }
    if (own === undefined) merged.delete(name);
    else merged.set(name, own);
  }
  return { ...Object.fromEntries(merged), cookie: mergeCookie(snapshot.fields.cookie, after.cookie, stored.cookie) };
}
function restoresValue(before, own, stored) {
  if (isCleared(before) || isCleared(own)) return false;
  if (isCleared(stored)) return true;
  if (builtInType(own) !== "Object") return false;
  return Object.entries(Object(own)).some(([name, value]) => restoresValue(propertyOf(before, name), value, propertyOf(stored, name)));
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
    hasSameFields(stored, merged)
  );
}
function hasSameSettings(a, b) {
  const [first, second] = [a, b].map((cookie) => ({ ...cookie, expires: Boolean(cookie.expires), originalMaxAge: undefined }));
  return isEqual(first, second) && Math.abs((a.originalMaxAge ?? 0) - (b.originalMaxAge ?? 0)) < MAX_AGE_DRIFT;
}
module.exports = { hasSameFields, mergeSession, hasNewValues, isUpToDate };
