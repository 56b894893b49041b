// What the page asks the node, and how the same is said with curl.

import { ms, plural } from "./dom.js";
import { credentials, rejected, session } from "./token.js";

/**
 * Quotes a word for a shell. Control characters become escape sequences, because a terminal would act on them when they are pasted.
 * @param {string} word
 * @returns {string}
 */
export function quote(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word; // zsh expands a leading "="
  const escape = (control) => `'$'${encodeURIComponent(control).replaceAll("%", "\\x")}''`;
  return `'${word.replaceAll("'", "'\\''").replace(/[\0-\x08\x0b-\x1f\x7f-\x9f]+/g, escape)}'`;
}

const segment = (t) => encodeURIComponent(t).replace(/^\.+$/, (dots) => dots.replaceAll(".", "%2E"));

/** Buckets of other types than the default have their own paths. */
const root = (type) => type === "default" ? "" : `/types/${segment(type)}`;

export const bucketsPath = (type) => `${root(type)}/buckets`;
export const keyPath = (bucket, key, type = "default") => `${root(type)}/buckets/${segment(bucket)}/keys/${segment(key)}`;
export const propsPath = (type, bucket) => bucket ? `${root(type)}/buckets/${segment(bucket)}/props` : `/types/${segment(type)}/props`;

/** @type {(name: ?string) => boolean} Browsers remove these names from a path, even if they are percent-encoded. */
export const isDotSegment = (name) => name === "." || name === "..";

/** @type {(type: string, ...names: string[]) => string} The address of a bucket or key in the Data view. */
export const dataLink = (type, ...names) =>
  ["#/data", ...names.filter(Boolean).map(encodeURIComponent)].join("/") + (type === "default" ? "" : `?type=${encodeURIComponent(type)}`);

/** Whether a text can be pasted into a terminal: it is short, and none of its characters steers one. */
const pastes = (t) => t.length < 4096 && !/[\0-\x08\x0b-\x1f\x7f-\x9f]/.test(t);

/** The command for a request; at is the node's own host:port if it is meant for one node. */
export function curl(method, path, { headers = {}, body, at, show = "" } = {}) {
  const words = ["curl", show || (method === "GET" ? "-s" : "-si")];
  if (method !== "GET") words.push("-X", method);
  const base = at ? `${session.token ? "https:" : location.protocol}//${at}` : location.origin;
  words.push(quote(base + path));
  if (base.startsWith("https:")) words.push('--cacert "$CARTWHEEL_CA"');
  if (session.token) words.push('-H "Authorization: Bearer $(cat "$CARTWHEEL_TOKEN_FILE")"');
  for (const [k, v] of Object.entries(headers)) words.push("-H", quote(`${k}: ${v}`));
  if (typeof body === "string" && pastes(body)) words.push(/^@|\n/.test(body) ? "--data-raw" : "-d", quote(body));
  else if (body) words.push("--data-binary", quote(`@${body.name || "FILE"}`));
  return words.join(" ");
}

/**
 * @typedef {object} Reply
 * @property {number} status It is 0 if there was no response from a node.
 * @property {Headers} headers
 * @property {Uint8Array} data
 * @property {boolean} [truncated] Whether the body was longer than maxBytes.
 * @property {number} took Milliseconds.
 * @property {?Object<string, string | number>} [receipt]
 * @property {string} [error] Why there was no response.
 */

/**
 * Sends a request, and never throws.
 * @param {string} method
 * @param {string} path
 * @param {object} [options]
 * @param {Object<string, string>} [options.headers]
 * @param {string | Blob} [options.body]
 * @param {string} [options.via] The node that should coordinate the request. This works only under "cartwheel dev --chaos".
 * @param {number} [options.timeout] Milliseconds.
 * @param {AbortSignal} [options.signal]
 * @param {number} [options.maxBytes] The download of a successful response stops after this many bytes.
 * @returns {Promise<Reply>}
 */
export async function send(method, path, { headers = {}, body, via, timeout = 70000, signal, maxBytes } = {}) {
  const began = performance.now(), { token } = session, deadline = AbortSignal.timeout(timeout);
  try {
    const r = await fetch((via ? `/via/${encodeURIComponent(via)}` : "") + path, {
      method, headers: { ...headers, ...credentials() }, body, cache: "no-store", redirect: "manual",
      signal: signal ? AbortSignal.any([signal, deadline]) : deadline });
    if (r.status === 401) rejected(token);
    const content = maxBytes && r.ok && r.body ? await readStart(r.body, maxBytes) : { data: new Uint8Array(await r.arrayBuffer()) };
    checkSender(path, r, content.data);
    return { status: r.status, headers: r.headers, ...content, took: performance.now() - began, receipt: receipt(r.headers.get("X-Cartwheel-Receipt")) };
  } catch (e) {
    return { status: 0, headers: new Headers(), data: new Uint8Array(), took: performance.now() - began, error: String(e.message || e) };
  }
}

/**
 * Throws if a response is a redirect, or reports a success or a missing key but does not come from a node.
 * @param {string} path
 * @param {Response} response
 * @param {Uint8Array} data
 */
function checkSender(path, { type, status, ok, headers }, data) {
  if (type === "opaqueredirect") throw new Error("a proxy redirected the request; reload the page to sign in again");
  const isKey = /^(\/types\/[^/?]+)?\/buckets\/[^/?]+\/keys\//.test(path), isObject = /^\s*\{/.test(text(data.subarray(0, 256)));
  const foreign = isKey
    ? (ok || status === 300 || status === 404 && /html/.test(headers.get("Content-Type"))) && !headers.has("X-Cartwheel-Receipt")
    : ok && status !== 204 && !isObject;
  if (foreign) throw new Error(`a proxy or another server returned status ${status} instead`);
}

/**
 * Reads up to maxBytes of a stream and cancels the rest.
 * @param {ReadableStream<Uint8Array>} stream
 * @param {number} maxBytes
 * @returns {Promise<{data: Uint8Array, truncated: boolean}>}
 */
async function readStart(stream, maxBytes) {
  const reader = stream.getReader(), data = new Uint8Array(maxBytes);
  for (let length = 0; ;) {
    const { done, value: chunk } = await reader.read();
    if (done) return { data: data.subarray(0, length), truncated: false };
    data.set(chunk.subarray(0, maxBytes - length), length);
    length += chunk.length;
    if (length > maxBytes) {
      await reader.cancel();
      return { data, truncated: true };
    }
  }
}

export const text = (data) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(data); // a byte-order mark stays

/** JSON of a GET, or null. */
export const json = async (path, timeout = 5000) => parsed(await send("GET", path, { timeout }));

/** JSON of an answer, or null. */
export function parsed(r) {
  if (r.status !== 200) return null;
  try { return JSON.parse(text(r.data)); } catch { return null; }
}

/** What became of a write or another change that did not succeed. */
export const refused = (r) => r.status === 403 ? `Permission denied: ${reason(r)}` : r.status ? `The request failed with status ${r.status}: ${reason(r)}`
  : `The node did not respond (${r.error}), so the change may or may not have been applied.`;

/** Why a request failed, in the node's own words. */
export function reason(r) {
  if (!r.status) return `the node did not respond (${r.error})`;
  const t = text(r.data).trim();
  try { return JSON.parse(t).error || t; } catch { return t || `status ${r.status}`; }
}

function receipt(header) {
  if (!header) return null;
  const out = {};
  for (const part of header.split(" ")) {
    const [k, v] = part.split("=");
    out[k] = /^\d+$/.test(v) ? Number(v) : v;
  }
  return out;
}

/**
 * Describes the receipt of a successful request in a sentence.
 * @param {Reply} reply
 * @param {"read" | "write"} kind
 * @returns {string}
 */
export function met({ receipt: r, took }, kind) {
  if (!r) return "";
  const nodes = r.fallbacks ? `${plural(r.primaries, "owner")} and ${plural(r.fallbacks, "fallback node")}` : `${r.primaries} of ${plural(r.n, "replica")}`;
  return `${kind === "read" ? "Read from" : "Acknowledged by"} ${nodes} in ${ms(took).replace(" ", "\u00a0")}.`;
}

/** The values of an answer: one, or the parts of multipart/mixed. */
export function values(r) {
  const type = r.headers.get("Content-Type") || "";
  const boundary = /^multipart\/mixed;.*boundary="?([^";]+)/.exec(type)?.[1];
  if (!boundary) return [{ tag: (r.headers.get("ETag") || "").replaceAll('"', ""), type, time: Date.parse(r.headers.get("Last-Modified")), expires: r.headers.get("X-Cartwheel-Expires"), meta: meta(r.headers), data: r.data }];
  let raw = "";
  for (let i = 0; i < r.data.length; i += 8192) raw += String.fromCharCode(...r.data.subarray(i, i + 8192));
  const out = [], mark = `\r\n--${boundary}`;
  let at = raw.indexOf(mark);
  while (at >= 0 && !raw.startsWith("--", at + mark.length)) {
    const head = raw.indexOf("\r\n", at + mark.length) + 2, body = raw.indexOf("\r\n\r\n", head) + 4, end = raw.indexOf(mark, body);
    const headers = new Headers();
    for (const line of raw.slice(head, body - 4).split("\r\n")) {
      const colon = line.indexOf(":");
      if (colon > 0) headers.append(line.slice(0, colon), line.slice(colon + 1).trim());
    }
    out.push({ tag: (headers.get("Etag") || "").replaceAll('"', ""), type: headers.get("Content-Type") || "", time: Date.parse(headers.get("Last-Modified")), expires: headers.get("X-Cartwheel-Expires"), meta: meta(headers), data: r.data.slice(body, end) });
    at = end;
  }
  return out;
}

/** Metadata and index entries, by header. */
const meta = (headers) => [...headers].filter(([k]) => /^x-riak-(meta|index)-/.test(k));
