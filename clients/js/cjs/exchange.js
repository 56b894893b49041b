// Code generated from src/exchange.js by "npm run generate". DO NOT EDIT.
"use strict";
const { concatBytes, escapeName, parseJson, proxyAdvice, toByteString, toUtf8 } = require("./encoding.js");
const { Scope } = require("./timing.js");
const MAX_TEXT_LENGTH = 128 * 2 ** 20; // A longer response or line fails. The largest object has 16 MiB before escaping.
const MAX_MESSAGE_LENGTH = 1024;
const SERVER_GRACE = 2000; // The server's own timeout response needs time to arrive.
const FEED_IDLE_TIMEOUT = 25_000; // An idle feed sends a cursor every 10 seconds.
const PROGRESS_BYTES = 16 * 1024; // The default timeout starts again whenever this much has arrived.
const MAX_DOWNLOAD_TIME = 3600_000; // After this time, the timeout no longer starts again.
const LARGE_WRITE_BYTES = 2 ** 20;
const LARGE_WRITE_TIMEOUT = 60_000; // A node lets a large write wait up to 30 seconds for memory.
const NODE_POLICY = "default-src 'none'; style-src 'unsafe-inline'; sandbox";
const wholeTextDecoder = new TextDecoder();
class Exchange {
  bytesRead = 0;
  #transport;
  #url;
  #origin;
  #request;
  #scope;
  #deadline;
  #timeout;
  #restartsUntil;
  #wasSent = false;
  #isComplete = false;
  #response;
  constructor({ transport, token, timeout, hasDefaultTimeout, closed }, { url, origin, pathPrefix }, signal, request) {
    const { method, path, params, headers, body, isFeed, isPut } = request;
    const isLargeWrite = isPut && (body?.length ?? 0) > LARGE_WRITE_BYTES;
    if (isLargeWrite && hasDefaultTimeout) timeout = LARGE_WRITE_TIMEOUT;
    if (transport.resolvesDots && /\/(%2E){1,2}(\/|$)/.test(path)) {
      throw new TypeError('A browser cannot send "." or ".." as a bucket, a bucket type or an index term.');
    }
    const target = `${pathPrefix}${path}?${formatQuery(params, isFeed ? "" : `timeout=${timeout}`)}`;
    const formatted = formatHeaders(headers ?? {});
    if (token) formatted.Authorization = formatHeader("Authorization", `Bearer ${token}`);
    const onSent = () => {
      this.#wasSent = true;
    };
    this.#transport = transport;
    this.#url = url;
    this.#origin = origin;
    this.#scope = new Scope(signal, closed);
    this.#request = { method, target, headers: formatted, body, scope: this.#scope, onSent };
    this.#timeout = timeout + Math.min(timeout, SERVER_GRACE);
    this.#restartsUntil = hasDefaultTimeout && !isFeed ? performance.now() + MAX_DOWNLOAD_TIME : 0;
    this.#deadline = isFeed ? undefined : this.#scope.abortAfter(this.#timeout);
  }
  get hasResponse() {
    return this.#response !== undefined;
  }
  async send() {
    this.#scope.throwIfAborted();
    this.#response = await this.#limitFeed(this.#transport.send(this.#url, this.#request));
    this.#wasSent = true;
    const { status, header } = this.#response;
    if ((status < 400 || status === 404) && !isFromNode(this.#response)) {
      const advice = status > 300 ? proxyAdvice(this.#request.target) : "";
      throw new Error(`the response with the status ${status} does not come from a Cartwheel node${advice}`);
    }
    const text = status === 200 ? "" : await this.#readText();
    const { error, code, siblings } = status > 300 ? parseError(text) : {};
    const result = {
      status,
      endpoint: this.#origin,
      error,
      code: code ?? header("x-cartwheel-error-code"),
      siblings,
      context: header("x-cartwheel-context"),
      version: header("x-cartwheel-version"),
      expires: header("x-cartwheel-expires"),
      refresh_at: header("x-cartwheel-refresh-at"),
      receipt: header("x-cartwheel-receipt"),
      outcome: header("x-cartwheel-outcome") ?? (header("x-cartwheel-refused") === "true" ? "not-applied" : undefined),
      session: header("x-cartwheel-session"),
      warning: header("x-cartwheel-warning"),
      retryAfter: 1000 * (Number(header("retry-after")) || 1),
    };
    if (result.code === "unknown_route") result.error += proxyAdvice(this.#request.target);
    return result;
  }
  header(lowerCaseName) {
    return this.#response?.header(lowerCaseName);
  }
  headerNames() {
    return this.#response?.headerNames() ?? [];
  }
  async readBytes() {
    const chunks = [];
    if (this.#response && !this.#isComplete) {
      const reading = this.#response.consume((chunk) => {
        this.#recordDownload(chunk.length);
        if (this.bytesRead > MAX_TEXT_LENGTH) this.abort(`the response has more than ${MAX_TEXT_LENGTH} bytes`);
        else chunks.push(chunk);
      });
      await this.#limitFeed(reading);
      this.#scope.throwIfAborted(); // An abort can discard the rest of a body without an error.
      this.#isComplete = true;
    }
    return concatBytes(chunks);
  }
  async readJson() {
    return parseDocument(await this.#readText());
  }
  async *readLines() {
    let unfinished = "";
    for await (const chunk of this.#readChunks()) {
      const lines = chunk.split("\n");
      lines[0] = appendBounded(unfinished, lines[0]);
      unfinished = lines.pop() ?? "";
      for (const line of lines) {
        this.#scope.throwIfAborted();
        if (line !== "") yield parseDocument(line);
      }
    }
  }
  toFailure(thrown) {
    const cause = this.#scope.reason ?? thrown;
    const error = cause.message || cause.code || String(cause);
    return { status: 0, endpoint: this.#origin, error, cause, neverSent: !this.#wasSent };
  }
  abort(reason) {
    this.#scope.abort(new Error(reason));
  }
  close() {
    clearTimeout(this.#deadline);
    if (!this.#isComplete) this.#scope.abort();
    this.#scope.detach();
  }
  #recordDownload(size) {
    const hasProgressed = (this.bytesRead % PROGRESS_BYTES) + size >= PROGRESS_BYTES;
    this.bytesRead += size;
    if (!hasProgressed || this.#scope.isAborted || performance.now() >= this.#restartsUntil) return;
    clearTimeout(this.#deadline);
    this.#deadline = this.#scope.abortAfter(this.#timeout);
  }
  async #readText() {
    return wholeTextDecoder.decode(await this.readBytes());
  }
  #limitFeed(work) {
    return this.#deadline === undefined ? this.#scope.limit(FEED_IDLE_TIMEOUT, work) : work;
  }
  async *#readChunks() {
    const decoder = new TextDecoder();
    while (this.#response && !this.#isComplete) {
      const { done, value } = await this.#limitFeed(this.#response.read());
      this.#recordDownload(value?.length ?? 0);
      if (done) this.#isComplete = true;
      else yield decoder.decode(value, { stream: true });
    }
  }
}
function isFromNode({ header }) {
  return Boolean(header("x-cartwheel-receipt") || header("content-security-policy")?.includes(NODE_POLICY));
}
function appendBounded(text, more) {
  if (text.length + more.length > MAX_TEXT_LENGTH) throw new Error(`the response has more than ${MAX_TEXT_LENGTH} characters`);
  return text + more;
}
function parseDocument(text) {
  const document = JSON.parse(text);
  const hasNumbers = (/** @type {Result} */ result) => "json" in result || "type" in result || "siblings" in result;
  return hasNumbers(document) || document.objects?.some(hasNumbers) ? parseJson(text, document) : document;
}
function parseError(body) {
  let document;
  try {
    document = parseDocument(body);
  } catch {
    document = {};
  }
  const { error = body, code, siblings } = document;
  return { error: String(error).trim().slice(0, MAX_MESSAGE_LENGTH), code, siblings };
}
function formatQuery(params, query) {
  for (const name of Object.keys(params)) {
    if (params[name] !== undefined) query += `${query && "&"}${name}=${escapeName(String(params[name]))}`;
  }
  return query;
}
function formatHeaders(headers) {
  const formatted = {};
  for (const name of Object.keys(headers)) {
    if (headers[name] !== undefined) formatted[name] = formatHeader(name, String(headers[name]));
  }
  return formatted;
}
function formatHeader(name, value) {
  if (!/[^ -~]/.test(value)) return value;
  const bytes = toByteString(toUtf8(value));
  if (/[^\t -~\x80-\xff]/.test(bytes)) throw new TypeError(`The value for the header ${name} has a control character.`);
  return bytes;
}
module.exports = { Exchange };
