// Code generated from src/express-rules.js by "npm run generate". DO NOT EDIT.
"use strict";
const { builtInType } = require("./encoding.js");
const MAX_AGE_DRIFT = 1000;
const MAX_EXPIRY_SLACK = 60_000;
const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);
const isSet = (value) => value !== undefined && value !== null;
function withoutRemoved(before, own, stored) {
  if (isSet(before) && !isSet(stored)) return stored;
  const versions = [before, own, stored];
  if (versions.some((value) => builtInType(value) !== "Object")) return own;
  const [old, kept, current] = versions.map((value) => new Map(Object.entries(Object(value))));
  return Object.fromEntries([...kept].map(([name, value]) => [name, withoutRemoved(old.get(name), value, current.get(name))]));
}
function mergeSession(before, after, stored) {
  const [old, own, merged] = [before, after, stored].map((fields) => new Map(Object.entries(fields)));
  for (const name of new Set([...old.keys(), ...own.keys()])) {
    if (!own.has(name)) merged.delete(name);
    else if (isEqual(old.get(name), own.get(name))) continue;
    else merged.set(name, name === "flash" ? own.get(name) : withoutRemoved(old.get(name), own.get(name), merged.get(name)));
  }
  const isChanged = !hasSameSettings(before.cookie, after.cookie);
  const isExtension = hasSameSettings(stored.cookie, after.cookie) && (after.cookie.expires ?? "") > (stored.cookie.expires ?? "");
  return { ...Object.fromEntries(merged), cookie: isChanged || isExtension ? after.cookie : stored.cookie };
}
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
module.exports = { mergeSession, isUpToDate };
