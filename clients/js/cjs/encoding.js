// Code generated from src/encoding.js by "npm run generate". DO NOT EDIT.
"use strict";
const OPAQUE_TYPES = ["Map", "Set", "Promise", "Blob", "File", "ArrayBuffer"];
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const NodeBuffer = globalThis.Buffer; // Where this class exists, it converts base64 many times faster than btoa and atob.
let prefixTime = NaN;
let prefix = "";
function builtInType(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}
function randomId() {
  return crypto.randomUUID?.().replaceAll("-", "") ?? toHex(crypto.getRandomValues(new Uint8Array(16)));
}
function timedId() {
  const now = Date.now();
  if (now !== prefixTime) {
    prefixTime = now;
    prefix = `${now.toString(16).padStart(12, "0")}8ca79e`;
  }
  const random = crypto.randomUUID?.() ?? randomId(); // The digits at both ends of a UUID are random.
  return prefix + random.slice(0, 8) + random.slice(-6);
}
function toHex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
function checkText(text) {
  if (/\p{Surrogate}/u.test(text)) throw new TypeError("The text has half of a surrogate pair, which UTF-8 cannot encode.");
}
function toUtf8(text) {
  checkText(text);
  return encoder.encode(text);
}
function fromUtf8(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}
function fromCharset(bytes, contentType) {
  const [, charset] = contentType.match(/;\s*charset="?([\w.:-]+)/i) ?? [];
  try {
    return charset ? new TextDecoder(charset, { fatal: true }).decode(bytes) : undefined;
  } catch {
    return undefined;
  }
}
function concatBytes(chunks) {
  if (chunks.length === 1 && chunks[0].length === chunks[0].buffer.byteLength) return new Uint8Array(chunks[0].buffer);
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}
function toByteString(bytes) {
  const step = 8192; // A call can have only so many arguments.
  let text = "";
  for (let i = 0; i < bytes.length; i += step) text += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(i, i + step));
  return text;
}
function fromByteString(text) {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}
function toBase64(bytes) {
  return NodeBuffer ? NodeBuffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64") : btoa(toByteString(bytes));
}
function fromBase64(base64) {
  return NodeBuffer ? new Uint8Array(NodeBuffer.from(base64, "base64")) : fromByteString(atob(base64));
}
const RAW_BYTE_BASE = 0xdc00;
function escapeName(name) {
  if (isDotSegment(name)) return name.replaceAll(".", "%2E");
  if (!/[^\w.~-]/.test(name)) return name;
  return name.replace(/([\udc80-\udcff])|[^\w.~-]/gu, (character, rawByte) => {
    const bytes = rawByte ? Uint8Array.of(character.charCodeAt(0) - RAW_BYTE_BASE) : toUtf8(character);
    return toHex(bytes).toUpperCase().replace(/../g, "%$&");
  });
}
function unescapeName(escaped) {
  try {
    return decodeURIComponent(escaped);
  } catch {
    return escaped.replace(/%(..)/g, (_, digits) => {
      const byte = parseInt(digits, 16);
      return String.fromCharCode(byte < 0x80 ? byte : RAW_BYTE_BASE + byte);
    });
  }
}
function isDotSegment(name) {
  return name === "." || name === "..";
}
function parseJson(text, rounded = JSON.parse(text)) {
  if (!/\d{16}/.test(text)) return rounded;
  return JSON.parse(text, keepLargeInteger);
}
function keepLargeInteger(_name, value, { source = "" }) {
  const isLarge = /^-?\d+$/.test(source) && !Number.isSafeInteger(value);
  return isLarge ? BigInt(source) : value;
}
function formatJson(root, { keepsNumbers } = {}) {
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
function proxyAdvice(target) {
  const [path] = target.split("?");
  if (!path.includes("%2F")) return "";
  return "; this client has sent a slash in a name as %2F, so check that no proxy decodes, redirects or refuses %2F";
}
module.exports = { builtInType, randomId, timedId, toHex, checkText, toUtf8, fromUtf8, fromCharset, concatBytes, toByteString, fromByteString, toBase64, fromBase64, escapeName, unescapeName, isDotSegment, parseJson, formatJson, proxyAdvice };
