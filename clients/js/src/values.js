// Conversions between JavaScript values and stored values.

import { parseVersion } from "./call.js";
import { formatJson, fromBase64, fromCharset, fromUtf8, parseJson, toUtf8, unescapeName } from "./encoding.js";
import { CartwheelError, SiblingsError } from "./errors.js";

/** @import * as api from "./api.js" */
/** @import { Result, StoredValue } from "./internal.js" */

export const JSON_TYPE = /^application\/([^;]*\+)?json\s*(;|$)/i;
export const TEXT_TYPE = /^text\/|^application\/x-www-form-urlencoded/i; // The second type is the default of curl.
const OTHER_CHARSET = /charset=(?!"?utf-?8)/i;

/** @param {unknown} value */
function defaultContentType(value) {
  if (ArrayBuffer.isView(value)) return "application/octet-stream";
  return typeof value === "string" ? "text/plain; charset=utf-8" : "application/json";
}

/**
 * Bytes are copied, so that every attempt sends the same value even if the caller reuses its buffer.
 * @param {unknown} value
 * @param {string} [contentType]
 */
export function encodeValue(value, contentType = defaultContentType(value)) {
  if (ArrayBuffer.isView(value)) {
    return { content_type: contentType, body: new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice() };
  }
  const isText = typeof value === "string" && !JSON_TYPE.test(contentType);
  const body = toUtf8(isText ? value : formatJson(value, { keepsNumbers: true }));

  const changesText = isText && OTHER_CHARSET.test(contentType) && fromCharset(body, contentType) !== value;
  if (changesText) throw new TypeError(`A string is sent as UTF-8, so pass bytes for the content type ${contentType}.`);
  return { content_type: contentType, body };
}

/**
 * @param {string} key
 * @param {StoredValue} stored
 */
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

/**
 * @param {StoredValue} a
 * @param {StoredValue} b
 */
function areIdentical(a, b) {
  const haveSameBytes = a.value === b.value && a.base64 === b.base64 && formatJson([a.json]) === formatJson([b.json]);
  return haveSameBytes && a.content_type === b.content_type && a.content_encoding === b.content_encoding;
}

/**
 * Returns the values that a read has found.
 * @param {Result} result
 * @returns {StoredValue[]}
 */
export function storedValues(result) {
  return result.siblings ?? (result.status === 200 ? [result] : []);
}

/**
 * The times have a resolution of one second. Within that second, the later sibling in the list counts as the newer one.
 * @param {StoredValue[]} values The list must not be empty.
 */
export function newestOf(values) {
  const timeOf = (/** @type {StoredValue} */ { last_modified = "" }) => Date.parse(last_modified);
  return values.reduce((newest, value) => (timeOf(value) < timeOf(newest) ? newest : value));
}

/**
 * Returns the expiry time of the value that lives longest, or undefined if one of the values never expires.
 * @param {StoredValue[]} values
 */
export function lastExpiry(values) {
  if (values.length === 0 || values.some(({ expires }) => expires === undefined)) return undefined;
  return new Date(Math.max(...values.map(({ expires = "" }) => Date.parse(expires))));
}

/**
 * Returns the first time at which one of the siblings expires while another remains.
 * @param {StoredValue[]} values
 * @param {Date | undefined} last See lastExpiry.
 */
function firstPartialExpiry(values, last) {
  const times = values.map(({ expires = "" }) => Date.parse(expires)).filter((time) => time < (last?.getTime() ?? Infinity));
  return times.length > 0 ? new Date(Math.min(...times)) : undefined;
}

/**
 * Values are decoded and merged on demand, so that one bad key does not end a list or a feed.
 * @template T
 * @implements {api.Entry<T>}
 */
export class Entry {
  /** @type {"entry"} */
  kind = "entry";
  #stored;
  #merge;
  /** @type {T[] | undefined} */
  #values;
  /** @type {T | undefined} */
  #merged;

  /**
   * @param {string} key
   * @param {Result} result
   * @param {api.BucketOptions<T>["merge"]} [merge]
   */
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

  /** @returns {T[]} */
  get values() {
    this.#values ??= this.#stored.map((stored) => decodeValue(this.key, stored));
    return this.#values;
  }

  /** @returns {T | undefined} */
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

/**
 * Returns the entry for a result of a list, query or feed, whose key and term are percent-encoded.
 * @template T
 * @param {Result} result
 * @param {api.BucketOptions<T>["merge"]} merge
 */
export function listedEntry(result, merge) {
  result.term &&= unescapeName(result.term);
  return new Entry(unescapeName(result.key ?? ""), result, merge);
}
