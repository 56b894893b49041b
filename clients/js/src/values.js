// Conversions between JavaScript values and stored values.

import { parseVersion } from "./call.js";
import { formatJson, fromBase64, fromUtf8, parseJson, toUtf8 } from "./encoding.js";
import { CartwheelError, SiblingsError } from "./errors.js";

/** @import * as api from "./api.js" */
/** @import { Result, StoredValue } from "./internal.js" */

const JSON_TYPE = /^application\/([^;]*\+)?json\s*(;|$)/i;
const TEXT_TYPE = /^text\/|^application\/x-www-form-urlencoded/i; // The second type is the default of curl.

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
  return { content_type: contentType, body: toUtf8(isText ? value : formatJson(value, { keepsNumbers: true })) };
}

/**
 * @param {string} key
 * @param {StoredValue} stored
 */
function decodeValue(key, { type, value = "", base64, bytes, content_type = "", content_encoding }) {
  if (type) return value;
  if (base64 !== undefined) bytes = fromBase64(base64); // Large text can arrive in base64 too.
  const isJson = JSON_TYPE.test(content_type);
  if (content_encoding || !(isJson || TEXT_TYPE.test(content_type))) return bytes ?? toUtf8(String(value));
  const text = bytes ? fromUtf8(bytes) : String(value);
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
  return a.value === b.value && a.base64 === b.base64 && a.content_type === b.content_type && a.content_encoding === b.content_encoding;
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
    this.#stored = result.status === 200 ? [result] : (result.siblings ?? []);
    this.#merge = merge;
    this.key = key;
    this.exists = this.#stored.length > 0;
    this.context = result.context ?? "";
    this.version = parseVersion(result.version);
    this.term = result.term;
    const times = [result.refresh_at, ...this.#stored.map(({ expires }) => expires)].filter((time) => time !== undefined);
    this.expires = times.length > 0 ? new Date(Math.min(...times.map(Date.parse))) : undefined;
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
