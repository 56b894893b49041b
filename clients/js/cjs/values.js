// Code generated from src/values.js by "npm run generate". DO NOT EDIT.
"use strict";
const { parseVersion } = require("./call.js");
const { formatJson, fromBase64, fromCharset, fromUtf8, parseJson, toUtf8, unescapeName } = require("./encoding.js");
const { CartwheelError, SiblingsError } = require("./errors.js");
const JSON_TYPE = /^application\/([^;]*\+)?json\s*(;|$)/i;
const TEXT_TYPE = /^text\/|^application\/x-www-form-urlencoded/i; // The second type is the default of curl.
const OTHER_CHARSET = /charset=(?!"?utf-?8)/i;
function defaultContentType(value) {
  if (ArrayBuffer.isView(value)) return "application/octet-stream";
  return typeof value === "string" ? "text/plain; charset=utf-8" : "application/json";
}
function encodeValue(value, contentType = defaultContentType(value)) {
  if (ArrayBuffer.isView(value)) {
    return { content_type: contentType, body: new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice() };
  }
  const isText = typeof value === "string" && !JSON_TYPE.test(contentType);
  const body = toUtf8(isText ? value : formatJson(value, { keepsNumbers: true }));
  const changesText = isText && OTHER_CHARSET.test(contentType) && fromCharset(body, contentType) !== value;
  if (changesText) throw new TypeError(`A string is sent as UTF-8, so pass bytes for the content type ${contentType}.`);
  return { content_type: contentType, body };
}
function decodeValue(key, { type, value = "", json, base64, bytes, content_type = "", content_encoding }) {
  if (type) return value;
  if (json !== undefined) return content_encoding ? toUtf8(formatJson(json)) : json;
  if (base64 !== undefined) bytes = fromBase64(base64); // Large text can arrive in base64 too.
  const isJson = JSON_TYPE.test(content_type);
  if (content_encoding || !(isJson || TEXT_TYPE.test(content_type))) return bytes ?? toUtf8(String(value));
  const text = bytes ? (fromUtf8(bytes) ?? fromCharset(bytes, content_type)) : String(value);
  if (text === undefined) return bytes;
  if (!isJson) return text;
  try {
    return parseJson(text);
  } catch (cause) {
    throw new CartwheelError(`The key "${key}" has the content type ${content_type}, but its value is not JSON.`, { cause });
  }
}
function areIdentical(a, b) {
  const haveSameBytes = a.value === b.value && a.base64 === b.base64 && formatJson([a.json]) === formatJson([b.json]);
  return haveSameBytes && a.content_type === b.content_type && a.content_encoding === b.content_encoding;
}
function storedValues(result) {
  return result.siblings ?? (result.status === 200 ? [result] : []);
}
function newestOf(values) {
  const timeOf = (/** @type {StoredValue} */ { last_modified = "" }) => Date.parse(last_modified);
  return values.reduce((newest, value) => (timeOf(value) < timeOf(newest) ? newest : value));
}
function lastExpiry(values) {
  if (values.length === 0 || values.some(({ expires }) => expires === undefined)) return undefined;
  return new Date(Math.max(...values.map(({ expires = "" }) => Date.parse(expires))));
}
function firstPartialExpiry(values, last) {
  const times = values.map(({ expires = "" }) => Date.parse(expires)).filter((time) => time < (last?.getTime() ?? Infinity));
  return times.length > 0 ? new Date(Math.min(...times)) : undefined;
}
class Entry {
  kind = "entry";
  #stored;
  #merge;
  #values;
  #merged;
  constructor(key, result, merge) {
    this.#stored = storedValues(result);
    this.#merge = merge;
    this.key = key;
    this.exists = this.#stored.length > 0;
    this.context = result.context ?? "";
    this.version = parseVersion(result.version);
    this.term = result.term;
    this.meta = (this.exists && newestOf(this.#stored).meta) || {};
    this.expires = lastExpiry(this.#stored);
    this.refreshAt = result.refresh_at ? new Date(result.refresh_at) : result.siblings && firstPartialExpiry(this.#stored, this.expires);
  }
  get values() {
    this.#values ??= this.#stored.map((stored) => decodeValue(this.key, stored));
    return this.#values;
  }
  get value() {
    const { key, values } = this;
    if (values.length <= 1) return values[0];
    if (!this.#merge) {
      if (this.#stored.every((stored) => areIdentical(stored, this.#stored[0]))) return values[0];
      throw new SiblingsError(
        `The key "${key}" has ${values.length} values from concurrent writes. ` +
          'Give the bucket a "merge" function or resolve: "lww", read them with fetch(), or replace them with put().',
      );
    }
    this.#merged ??= this.#merge([...values]);
    return this.#merged;
  }
}
function listedEntry(result, merge) {
  result.term &&= unescapeName(result.term);
  return new Entry(unescapeName(result.key ?? ""), result, merge);
}
module.exports = { JSON_TYPE, TEXT_TYPE, encodeValue, storedValues, newestOf, lastExpiry, Entry, listedEntry };
