// Sends requests to the HTTP API, decodes the responses, and builds the equivalent curl commands.

import { authHeaders, handleUnauthorized, session } from "./auth.js";
import { formatMillis, plural } from "./format.js";
import { scheduleRender, state } from "./state.js";

/**
 * Quotes a word for a shell. Control characters become escape sequences, because a terminal would act on them when they are pasted.
 * @param {string} word
 * @returns {string}
 */
export function shellQuote(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word; // zsh expands a leading "="
  const escape = (control) => `'$'${encodeURIComponent(control).replaceAll("%", "\\x")}''`;
  return `'${word.replaceAll("'", "'\\''").replace(/[\0-\x08\x0b-\x1f\x7f-\x9f]+/g, escape)}'`;
}

/** @type {(name: string) => string} Encodes a name as one segment of a path. */
const encodeSegment = (name) => encodeURIComponent(name).replace(/^\.+$/, (dots) => dots.replaceAll(".", "%2E"));

/** @type {(type: string) => string} The path prefix of a bucket type, which is empty for the default type. */
const typePrefix = (type) => type === "default" ? "" : `/types/${encodeSegment(type)}`;

/** @type {(type: string) => string} */
export const bucketsPath = (type) => `${typePrefix(type)}/buckets`;

/** @type {(bucket: string, key: string, type?: string) => string} */
export const keyPath = (bucket, key, type = "default") => `${typePrefix(type)}/buckets/${encodeSegment(bucket)}/keys/${encodeSegment(key)}`;

/** @type {(type: string, bucket: string) => string} The path of the properties of a bucket, or of its type if bucket is empty. */
export const propsPath = (type, bucket) => bucket ? `${typePrefix(type)}/buckets/${encodeSegment(bucket)}/props` : `/types/${encodeSegment(type)}/props`;

/** @type {(name: ?string) => boolean} Browsers remove these names from a path, even if they are percent-encoded. */
export const isDotSegment = (name) => name === "." || name === "..";

/** @type {(type: string, ...names: string[]) => string} The address of a bucket or key in the Data view. */
export const dataLink = (type, ...names) =>
  ["#/data", ...names.filter(Boolean).map(encodeURIComponent)].join("/") + (type === "default" ? "" : `?type=${encodeURIComponent(type)}`);

/** @type {(text: string) => boolean} Whether text is short, and has no control characters that a terminal would act on. */
const isSafeToPaste = (text) => text.length < 4096 && !/[\0-\x08\x0b-\x1f\x7f-\x9f]/.test(text);

/** @typedef {{headers?: object, body?: any, address?: string, flags?: string}} CurlOptions */

/**
 * Returns the curl command for one of the console's requests, translated to the API below /v1. The console itself uses the
 * paths without the prefix, which older nodes also serve.
 * @type {(method: string, path: string, options?: CurlOptions) => string}
 */
export function curlCommand(method, path, { headers = {}, ...options } = {}) {
  const rename = (name) => name.replace(/^x-riak-vclock$/i, "X-Cartwheel-Context").replace(/^x-riak-/i, "X-Cartwheel-");
  const renamed = Object.entries(headers).filter(([name]) => name !== "Accept").map(([name, value]) => [rename(name), value]);
  const target = path.replace(/\?(keys|buckets)=true(&|$)/, (_match, _kind, more) => more && "?");
  return literalCurlCommand(method, `/v1${target}`, { ...options, headers: Object.fromEntries(renamed) });
}

/**
 * Returns the curl command for exactly this request. address is the host:port of a particular node, and flags replaces the
 * default -s or -si.
 * @type {(method: string, path: string, options?: CurlOptions) => string}
 */
export function literalCurlCommand(method, path, { headers = {}, body, address, flags = "" } = {}) {
  const words = ["curl", flags || (method === "GET" ? "-s" : "-si")];
  if (method !== "GET") words.push("-X", method);
  const base = address ? `${session.token ? "https:" : location.protocol}//${address}` : location.origin;
  words.push(shellQuote(base + path));
  if (base.startsWith("https:")) words.push('--cacert "$CARTWHEEL_CA"');
  if (session.token) words.push('-H "Authorization: Bearer $(cat "$CARTWHEEL_TOKEN_FILE")"');
  for (const [name, value] of Object.entries(headers)) words.push("-H", shellQuote(`${name}: ${value}`));
  if (typeof body === "string" && isSafeToPaste(body)) words.push(/^@|\n/.test(body) ? "--data-raw" : "-d", shellQuote(body));
  else if (body) words.push("--data-binary", shellQuote(`@${body.name || "FILE"}`));
  return words.join(" ");
}

/**
 * @typedef {object} ApiResponse
 * @property {number} status It is 0 if there was no response from a node.
 * @property {Headers} headers
 * @property {Uint8Array} data
 * @property {boolean} [truncated] Whether the body was longer than maxBytes.
 * @property {number} elapsedMs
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
 * @returns {Promise<ApiResponse>}
 */
export async function sendRequest(method, path, { headers = {}, body, via, timeout = 70000, signal, maxBytes } = {}) {
  const start = performance.now(), { token } = session, view = location.hash, deadline = AbortSignal.timeout(timeout);
  try {
    const response = await fetch((via ? `/via/${encodeURIComponent(via)}` : "") + path, {
      method, headers: { ...headers, ...authHeaders() }, body, cache: "no-store", redirect: "manual",
      signal: signal ? AbortSignal.any([signal, deadline]) : deadline });
    if (response.status === 401) handleUnauthorized(token);
    const content = maxBytes && response.ok && response.body ? await readPrefix(response.body, maxBytes) : { data: new Uint8Array(await response.arrayBuffer()) };
    checkSender(path, response, content.data);
    if (location.hash === view) recordWarning(method, path, response.headers);
    return { status: response.status, headers: response.headers, ...content, elapsedMs: performance.now() - start, receipt: parseReceipt(response.headers.get("X-Cartwheel-Receipt")) };
  } catch (e) {
    return { status: 0, headers: new Headers(), data: new Uint8Array(), elapsedMs: performance.now() - start, error: String(e.message || e) };
  }
}

/**
 * Shows the warning of a response above the view, until a request of the same kind has no warning or the view changes.
 * @param {string} method
 * @param {string} path
 * @param {Headers} headers
 */
export function recordWarning(method, path, headers) {
  if (path.startsWith("/cluster")) return; // The health banner already says which members the node does not reach.
  // The kind leaves out the key, or the index and its terms.
  const kind = `${method} ${path.split("?")[0].replace(/(\/buckets\/[^/]+\/[^/]+\/).*/, "$1")}`, warning = headers.get("X-Cartwheel-Warning");
  if (warning) state.warnings.set(kind, warning);
  if (warning || state.warnings.delete(kind)) scheduleRender();
}

/**
 * Throws if a response is a redirect, or reports a success or a missing key but does not come from a node.
 * @param {string} path
 * @param {Response} response
 * @param {Uint8Array} data
 */
function checkSender(path, { type, status, ok, headers }, data) {
  if (type === "opaqueredirect") throw new Error("a proxy redirected the request; reload the page to sign in again");
  const isKey = /^(\/types\/[^/?]+)?\/buckets\/[^/?]+\/(keys|datatypes|counters)\//.test(path), isObject = /^\s*\{/.test(decodeUTF8(data.subarray(0, 256)));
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
async function readPrefix(stream, maxBytes) {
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

/** @type {(data: Uint8Array) => string} Preserves a byte order mark. */
export const decodeUTF8 = (data) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(data);

/** @type {(path: string, timeout?: number) => Promise<any>} Returns the decoded body, or null if the request fails. */
export const getJSON = async (path, timeout = 5000) => parseJSON(await sendRequest("GET", path, { timeout }));

/** @type {(response: ApiResponse) => any} Returns the decoded body, or null unless it is valid JSON with status 200. */
export function parseJSON(response) {
  if (response.status !== 200) return null;
  try { return JSON.parse(decodeUTF8(response.data)); } catch { return null; }
}

/**
 * Reads settings from which the console computes a change. It does not accept those of an isolated node, which may be outdated.
 * @type {(...paths: string[]) => Promise<{bodies?: any[], error?: string}>}
 */
export async function readSettings(...paths) {
  const responses = await Promise.all(paths.map((path) => sendRequest("GET", path)));
  const failed = responses.find((response) => !parseJSON(response));
  if (failed) return { error: `Nothing was changed, because the current settings could not be read: ${errorMessage(failed)}` };
  if (responses.some((response) => response.headers.has("X-Cartwheel-Isolated"))) {
    return { error: "Nothing was changed, because this node does not reach a majority of the members. Use the console of another node." };
  }
  return { bodies: responses.map(parseJSON) };
}

/** @type {(response: ?ApiResponse) => boolean} Whether the response is for a key of a consistent bucket type. */
export const isLinearizable = (response) => response?.receipt?.consistency === "linearizable";

/** @type {(response: ApiResponse) => string} Describes a failed write or a denied request in a sentence. */
export const describeFailure = (response) => response.status === 403 ? `Permission denied: ${errorMessage(response)}` : response.status ? `The request failed with status ${response.status}: ${errorMessage(response)}`
  : `The node did not respond (${response.error}), so the change may or may not have been applied.`;

/** @type {(response: ApiResponse) => string} Returns the node's error message, or the reason why there was no response. */
export function errorMessage(response) {
  if (!response.status) return `the node did not respond (${response.error})`;
  const body = decodeUTF8(response.data).trim();
  try { return JSON.parse(body).error || body; } catch { return body || `status ${response.status}`; }
}

/** @type {(header: ?string) => ?Object<string, string | number>} Parses the X-Cartwheel-Receipt header. */
function parseReceipt(header) {
  if (!header) return null;
  const receipt = {};
  for (const part of header.split(" ")) {
    const [name, value] = part.split("=");
    receipt[name] = /^\d+$/.test(value) ? Number(value) : value;
  }
  return receipt;
}

/**
 * Describes the receipt of a successful request in a sentence.
 * @param {ApiResponse} response
 * @param {"read" | "write"} kind
 * @returns {string}
 */
export function describeReceipt({ receipt, elapsedMs }, kind) {
  if (!receipt) return "";
  const nodes = receipt.fallbacks ? `${plural(receipt.primaries, "owner")} and ${plural(receipt.fallbacks, "fallback node")}` : `${receipt.primaries} of ${plural(receipt.n, "replica")}`;
  const zones = receipt.zones ? ` (${String(receipt.zones).replace(/[:,]/g, "$& ")})` : "";
  return `${kind === "read" ? "Read from" : "Acknowledged by"} ${nodes}${zones} in ${formatMillis(elapsedMs).replace(" ", "\u00a0")}.`;
}

/** @type {(response: ApiResponse) => import("./values.js").Value[]} Returns the value of a read, or the siblings in a multipart body. */
export function parseValues(response) {
  const type = response.headers.get("Content-Type") || "";
  const boundary = /^multipart\/mixed;.*boundary="?([^";]+)/.exec(type)?.[1];
  if (!boundary) return [{ tag: (response.headers.get("ETag") || "").replaceAll('"', ""), type, time: Date.parse(response.headers.get("Last-Modified")), expires: response.headers.get("X-Cartwheel-Expires"), meta: metadataHeaders(response.headers), data: response.data }];
  // raw has one character per byte, so its offsets also apply to the binary data.
  let raw = "";
  for (let i = 0; i < response.data.length; i += 8192) raw += String.fromCharCode(...response.data.subarray(i, i + 8192));
  const values = [], delimiter = `\r\n--${boundary}`;
  let offset = raw.indexOf(delimiter);
  while (offset >= 0 && !raw.startsWith("--", offset + delimiter.length)) {
    const headerStart = raw.indexOf("\r\n", offset + delimiter.length) + 2, bodyStart = raw.indexOf("\r\n\r\n", headerStart) + 4, end = raw.indexOf(delimiter, bodyStart);
    const headers = new Headers();
    for (const line of raw.slice(headerStart, bodyStart - 4).split("\r\n")) {
      const colon = line.indexOf(":");
      if (colon > 0) headers.append(line.slice(0, colon), line.slice(colon + 1).trim());
    }
    values.push({ tag: (headers.get("Etag") || "").replaceAll('"', ""), type: headers.get("Content-Type") || "", time: Date.parse(headers.get("Last-Modified")), expires: headers.get("X-Cartwheel-Expires"), meta: metadataHeaders(headers),
      encoding: headers.get("Content-Encoding"), data: response.data.slice(bodyStart, end) });
    offset = end;
  }
  return values;
}

/** @type {(headers: Headers) => [string, string][]} Returns the headers with user metadata, index terms and links. */
function metadataHeaders(headers) {
  const metadata = [...headers].filter(([name]) => /^x-riak-(meta|index)-/.test(name));
  const links = headers.get("Link")?.match(/<[^>]*>; riaktag="[^"]*"/g);
  return links ? [...metadata, ["link", links.join(", ")]] : metadata;
}
