// Lossless conversions of names, JSON and bytes.

const OPAQUE_TYPES = ["Map", "Set", "Promise", "Blob", "File", "ArrayBuffer"];

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const NodeBuffer = globalThis.Buffer; // Where this class exists, it converts base64 many times faster than btoa and atob.

// The timed ids of one millisecond share their prefix, because formatting the time is slow.
let prefixTime = NaN;
let prefix = "";

/**
 * Returns a name such as "Date". Unlike instanceof, this function recognizes objects of another realm, as under Jest.
 * @param {unknown} value
 */
export function builtInType(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Returns 32 random hexadecimal digits. Only a secure context has the faster randomUUID. */
export function randomId() {
  return crypto.randomUUID?.().replaceAll("-", "") ?? toHex(crypto.getRandomValues(new Uint8Array(16)));
}

/**
 * Returns the id for a write that is about to be sent as attempt 1. It has the time, a tag and random digits. From that time, a
 * node can tell whether it may have forgotten an earlier attempt.
 */
export function timedId() {
  const now = Date.now();
  if (now !== prefixTime) {
    prefixTime = now;
    prefix = `${now.toString(16).padStart(12, "0")}8ca79e`;
  }

  const random = crypto.randomUUID?.() ?? randomId(); // The digits at both ends of a UUID are random.
  return prefix + random.slice(0, 8) + random.slice(-6);
}

/** @param {Uint8Array} bytes */
export function toHex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** @param {string} text */
export function checkText(text) {
  if (/\p{Surrogate}/u.test(text)) throw new TypeError("The text has half of a surrogate pair, which UTF-8 cannot encode.");
}

/** @param {string} text */
export function toUtf8(text) {
  checkText(text);
  return encoder.encode(text);
}

/**
 * Returns undefined if the bytes are not UTF-8.
 * @param {Uint8Array} bytes
 */
export function fromUtf8(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Returns undefined if the content type names no known charset, or if the bytes are invalid in that charset.
 * @param {Uint8Array} bytes
 * @param {string} contentType
 */
export function fromCharset(bytes, contentType) {
  const [, charset] = contentType.match(/;\s*charset="?([\w.:-]+)/i) ?? [];
  try {
    return charset ? new TextDecoder(charset, { fatal: true }).decode(bytes) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns a plain Uint8Array that fills its buffer. The caller must not use the chunks afterwards.
 * @param {Uint8Array[]} chunks
 */
export function concatBytes(chunks) {
  if (chunks.length === 1 && chunks[0].length === chunks[0].buffer.byteLength) return new Uint8Array(chunks[0].buffer);
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}

/**
 * Returns one character for each byte, which is the form that btoa and HTTP headers need.
 * @param {Uint8Array} bytes
 */
export function toByteString(bytes) {
  const step = 8192; // A call can have only so many arguments.
  let text = "";
  for (let i = 0; i < bytes.length; i += step) text += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(i, i + step));
  return text;
}

/** @param {string} text It has one character for each byte. */
export function fromByteString(text) {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** @param {Uint8Array} bytes */
export function toBase64(bytes) {
  return NodeBuffer ? NodeBuffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64") : btoa(toByteString(bytes));
}

/** @param {string} base64 */
export function fromBase64(base64) {
  return NodeBuffer ? new Uint8Array(NodeBuffer.from(base64, "base64")) : fromByteString(atob(base64));
}

// Other clients can write keys that are not UTF-8. The bytes 0x80 to 0xFF of such a key become the lone surrogates U+DC80 to
// U+DCFF, so that the key can still be listed, read and deleted.
const RAW_BYTE_BASE = 0xdc00;

/**
 * Percent-encodes a name exactly as the Go client does, because exported sessions contain paths.
 * @param {string} name
 */
export function escapeName(name) {
  if (isDotSegment(name)) return name.replaceAll(".", "%2E");
  if (!/[^\w.~-]/.test(name)) return name;
  return name.replace(/([\udc80-\udcff])|[^\w.~-]/gu, (character, rawByte) => {
    const bytes = rawByte ? Uint8Array.of(character.charCodeAt(0) - RAW_BYTE_BASE) : toUtf8(character);
    return toHex(bytes).toUpperCase().replace(/../g, "%$&");
  });
}

/** @param {string} escaped */
export function unescapeName(escaped) {
  try {
    return decodeURIComponent(escaped);
  } catch {
    return escaped.replace(/%(..)/g, (_, digits) => {
      const byte = parseInt(digits, 16);
      return String.fromCharCode(byte < 0x80 ? byte : RAW_BYTE_BASE + byte);
    });
  }
}

/** @param {string} name */
export function isDotSegment(name) {
  return name === "." || name === "..";
}

/**
 * Parses JSON, and returns a bigint for each integer that a number could round.
 * @param {string} text
 * @param {unknown} [rounded] The result of JSON.parse, if the caller has it already.
 * @returns {any}
 */
export function parseJson(text, rounded = JSON.parse(text)) {
  if (!/\d{16}/.test(text)) return rounded;
  return JSON.parse(text, keepLargeInteger);
}

/**
 * @param {string} _name
 * @param {unknown} value
 * @param {{source?: string}} context
 */
function keepLargeInteger(_name, value, { source = "" }) {
  const isLarge = /^-?\d+$/.test(source) && !Number.isSafeInteger(value);
  return isLarge ? BigInt(source) : value;
}

/**
 * Works like JSON.stringify, but writes a bigint as an integer, and rejects values that would turn into null or {}.
 * @param {unknown} root
 * @param {{keepsNumbers?: boolean}} [options] With keepsNumbers, a large number gets an exponent, so that it is not read as a bigint.
 */
export function formatJson(root, { keepsNumbers } = {}) {
  const text = JSON.stringify(root, (_, value) => {
    const isOpaque = typeof value === "object" && OPAQUE_TYPES.includes(builtInType(value));
    if (isOpaque || (typeof value === "number" && !Number.isFinite(value))) {
      throw new TypeError(`JSON cannot represent the value ${value}.`);
    }
    const needsExponent = keepsNumbers && typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER;
    if (typeof value !== "bigint" && !needsExponent) return value;
    return JSON.rawJSON(needsExponent ? value.toExponential() : String(value));
  });
  if (text === undefined) throw new TypeError(`JSON cannot represent a value of the type ${typeof root}.`);
  return text;
}

/**
 * Continues the message about a request that has not reached its route, if the path has an escaped slash.
 * @param {string} target The path and the query.
 * @returns {string}
 */
export function proxyAdvice(target) {
  const [path] = target.split("?");
  if (!path.includes("%2F")) return "";
  return "; this client has sent a slash in a name as %2F, so check that no proxy decodes, redirects or refuses %2F";
}
