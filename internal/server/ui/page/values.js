// Displays stored values: as text, formatted JSON, an image or a hex dump. A value is never interpreted as HTML.

import { decodeHeader, decodeText } from "./content.js";
import { button, definitions, h, memo } from "./dom.js";
import { formatBytes, formatDate } from "./format.js";
import { coordinatorOf } from "./replicas.js";
import { colourClass } from "./state.js";

/**
 * @typedef {{tag: string, type: string, time: number, expires: ?string, meta: [string, string][], data: Uint8Array, encoding?: ?string, stored?: Uint8Array}} Value
 *   A value from a read. If the browser has decoded its encoding, data is the result, and stored has the original bytes.
 * @typedef {{text: string, truncated?: boolean, binary?: boolean}} Rendering
 */

/** Browsers take seconds to lay out more characters than this. */
const MAX_SHOWN_CHARACTERS = 16 << 10;
const MAX_DUMPED_BYTES = 1024;
const MAX_INDENTED_DEPTH = 32;

/** @type {(value: Value) => boolean} Whether the data of the value is still compressed. */
const isEncoded = (value) => !!value.encoding && !value.stored;

/** @type {(value: Value) => ?string} Returns null for a binary value. */
export const textOf = (value) => isEncoded(value) ? null : decodeText(value.data, value.type);

/** @type {(data: Uint8Array) => string} */
export const hexBytes = (data) => Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

/** @type {(data: Uint8Array) => string} */
function hexDump(data) {
  const lines = [];
  for (let offset = 0; offset < data.length; offset += 8) lines.push(`${offset.toString(16).padStart(4, "0")}  ${hexBytes(data.subarray(offset, offset + 8))}`);
  return lines.join("\n");
}

/**
 * Indents a JSON document, and changes nothing but whitespace. JSON.stringify would round large numbers and drop repeated fields.
 * @param {string} text
 * @returns {string}
 * @throws {SyntaxError} If the text is not valid JSON.
 */
function indentJSON(text) {
  JSON.parse(text);
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.min(depth, MAX_INDENTED_DEPTH));
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    switch (token) {
      case "{": case "[": depth++; return token + newline();
      case "}": case "]": depth--; return newline() + token;
      case ",": return token + newline();
      case ":": return ": ";
      default: return token.startsWith('"') ? token : token.replace(/\s/g, "");
    }
  });
}

/** @type {(value: Value) => Rendering} */
function renderValue(value) {
  const text = textOf(value);
  if (text == null) return { text: hexDump(value.data.subarray(0, MAX_DUMPED_BYTES)), truncated: value.data.length > MAX_DUMPED_BYTES, binary: true };
  if (text.length > MAX_SHOWN_CHARACTERS) return { text: text.slice(0, MAX_SHOWN_CHARACTERS), truncated: true };
  if (value.type.includes("json")) try { return { text: indentJSON(text) }; } catch { /* invalid JSON is shown unchanged */ }
  return { text };
}

/** @type {(line: string) => string} Removes the differences that only come from a line's position in a JSON document. */
const normalise = (line) => line.trim().replace(/,$/, "");

/** @type {WeakMap<Value, Rendering & {lines: Set<string>}>} */
const renderings = new WeakMap();

/** @type {(value: Value) => Rendering & {lines: Set<string>}} */
export function renderingOf(value) {
  if (!renderings.has(value)) {
    const rendering = renderValue(value);
    renderings.set(value, { ...rendering, lines: new Set(rendering.text.split("\n").map(normalise)) });
  }
  return renderings.get(value);
}

/**
 * An image is embedded, because a browser sends no token when it loads one. A data: URL has no origin, whereas an SVG behind a blob:
 * URL could run scripts in the origin of the console.
 * @type {(value: Value) => string}
 */
const imageURL = ({ type, data }) => `data:${type.split(/[;,]/)[0]};base64,${data.toBase64()}`;

/** @type {(value: Value, path: string) => void} Saves a value as a file. Its own content type could make a browser run it. */
function download({ data }, path) {
  const href = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
  h("a", { href, download: decodeURIComponent(path.split("/").at(-1)) }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}

/**
 * Shows the values of a key side by side. A card is redrawn only when it changes, because a key can have a hundred siblings.
 * @param {Value[]} values
 * @param {import("./replicas.js").Version[]} versions What the replicas report about these values.
 * @param {string} path
 * @param {(value: Value, label: string) => void} choose Copies a sibling into the editor.
 * @returns {HTMLElement}
 */
export function valueCards(values, versions, path, choose) {
  return h("div.values", values.map((value) => {
    const version = versions.find(({ vtag }) => value.tag.startsWith(vtag)), letter = version?.letter, coordinator = version && coordinatorOf(version.dot);
    return memo([value, letter, coordinator, coordinator && colourClass(coordinator)], () =>
      valueCard(value, values.filter((other) => other !== value), { letter, coordinator, time: value.time || version?.time, path, choose }));
  }));
}

/**
 * @param {Value} value
 * @param {Value[]} siblings The other values. Lines that one of them lacks are highlighted.
 * @param {{letter?: string, coordinator?: ?string, time?: number | string, path: string, choose: (value: Value, label: string) => void}} context
 * @returns {HTMLElement}
 */
function valueCard(value, siblings, { letter, coordinator, time, path, choose }) {
  const { text, truncated } = renderingOf(value), label = letter ? `value ${letter}` : "this value";
  const differs = (line) => siblings.some((sibling) => !renderingOf(sibling).lines.has(normalise(line)));
  const written = `Written${time ? ` ${formatDate(time)}` : ""}${coordinator ? `, coordinated by ${coordinator}` : ""}`;
  return h("article.value", { class: coordinator && colourClass(coordinator) },
    h("header", letter && h("b.letter", letter), h("span", `${decodeHeader(value.type)}, ${formatBytes(value.data.length)}${value.stored ? ` (stored as ${value.encoding})` : ""}`, h("br"), h("small", written))),
    value.type.startsWith("image/") && h("img", { src: imageURL(value), alt: `The image in ${label}` }),
    h("pre", { tabindex: 0, dir: "auto", "aria-label": `The contents of ${label}` }, text.split("\n").map((line, i) => [i ? "\n" : "", differs(line) ? h("mark", line) : line])),
    isEncoded(value) && h("small", `The value is labelled ${value.encoding}${siblings.length ? "" : ", but the browser cannot decode it"}. These are its stored bytes.`),
    truncated && h("small", "Only the start of the value is shown."),
    !!value.expires && definitions([["Expires", h("time", { title: value.expires }, formatDate(value.expires))]]),
    value.meta.length > 0 && definitions(value.meta.map(([name, content]) => [name.replace(/^x-cartwheel-(meta|index)-/, ""), decodeHeader(content)])),
    h("div.actions", siblings.length > 0 && button(`Use ${label}`, () => choose(value, label)),
      button("Download", () => download(value, path), { "aria-label": `Download ${label}` })));
}
