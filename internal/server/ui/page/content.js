// @ts-check
// Converts between the bytes of a value and the text in the editor, so that an edit keeps the line endings, charset and compression.

/** The decoders of browsers treat these charsets as windows-1252, which has more characters. */
const LATIN1 = /^(iso[-_]?8859-?1|latin-?1)$/, ASCII = /^(us-)?ascii$/;

/** @type {(type: string) => string} The charset of a content type. It is ASCII if the browser does not know the name. */
export function charsetOf(type) {
  const label = /;\s*charset="?([^";\s]+)/.exec(type.toLowerCase())?.[1] ?? "utf-8";
  try { return new TextDecoder(label).encoding === "utf-8" ? "utf-8" : label; } catch { return "ascii"; }
}

/**
 * @param {Uint8Array} data
 * @param {string} [type] The content type.
 * @param {boolean} [truncated] Whether the data may end in the middle of a character.
 * @returns {?string} The text, or null if the data is binary.
 */
export function decodeText(data, type = "", truncated = false) {
  try {
    const text = new TextDecoder(charsetOf(type), { fatal: true, ignoreBOM: true }).decode(data, { stream: truncated });
    return text.includes("\0") ? null : text;
  } catch {
    return null;
  }
}

/** @type {(header: string) => string} A browser returns one character for each byte of a header. Bytes that are not UTF-8 stay Latin-1. */
export const decodeHeader = (header) => decodeText(Uint8Array.from(header, (byte) => byte.charCodeAt(0))) ?? header;

/** @type {(text: string, type: string) => {body?: string | Blob, error?: string}} Beside UTF-8, it writes only characters of one byte. */
export function encodeText(text, type) {
  const charset = charsetOf(type), bytes = new Map();
  if (charset === "utf-8") return { body: text };

  for (let byte = 0; byte < 256; byte++) {
    const isExtension = byte >= 0x80 && (ASCII.test(charset) || byte < 0xa0 && LATIN1.test(charset));
    if (!isExtension) bytes.set(decodeText(Uint8Array.of(byte), type), byte);
  }
  const missing = [...text].find((character) => !bytes.has(character));
  if (missing) return { error: `The console cannot write “${missing}” in the charset ${charset}. Remove that character, or put charset=utf-8 into the content type.` };
  return { body: new Blob([Uint8Array.from(text, (character) => bytes.get(character))]) };
}

/** @type {(encoding: ?string) => boolean} */
export const canCompress = (encoding) => encoding === "gzip" || encoding === "deflate";

/** @type {(body: string | Blob, encoding: CompressionFormat) => Promise<Blob>} */
export const compress = (body, encoding) => new Response(new Blob([body]).stream().pipeThrough(new CompressionStream(encoding))).blob();

const LINE_ENDING = /\r\n?|\n/g;

/**
 * Gives the text of a textarea, which has only "\n", the line endings that it had before the user's last input.
 * @param {{value: string, selectionEnd: number}} textarea
 * @param {string} before The text before that input.
 * @param {string} original The text before all inputs. New lines get its first line ending.
 * @returns {string}
 */
export function restoreLineEndings({ value, selectionEnd }, before, original) {
  if (value === original.replace(LINE_ENDING, "\n")) return original;

  const shown = before.replace(LINE_ENDING, "\n"), endings = before.match(LINE_ENDING) ?? [], newEnding = original.match(LINE_ENDING)?.[0] ?? "\n";
  let start = 0;
  while (start < selectionEnd && shown[start] === value[start]) start++;

  const lines = value.split("\n"), added = lines.length - 1 - endings.length, changedLine = value.slice(0, start).split("\n").length - 1;
  const endingOf = (/** @type {number} */ i) => i < changedLine ? endings[i] : i < changedLine + added ? newEnding : endings[i - added];
  return lines.map((line, i) => {
    if (i === lines.length - 1) return line;
    const wouldJoin = !line && endingOf(i - 1) === "\r" && endingOf(i) === "\n"; // The two endings would be read as one.
    return wouldJoin ? "\r\n" : line + endingOf(i);
  }).join("");
}
