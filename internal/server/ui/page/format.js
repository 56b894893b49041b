// Formats numbers, times and names for display. A missing number is shown as a dash.

/** @type {(character: string) => string} */
const escapeCharacter = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** @type {(name: string) => string} Escapes characters that are invisible, or that change the direction of the surrounding text. */
export const escapeInvisible = (name) => name.replace(/[\p{Cc}\xad\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff]/gu, escapeCharacter);

/** @type {(name: string) => string} Also shows the spaces that a reader would miss as "␣", and escapes whatever could be mistaken for them. */
export const formatName = (name) => escapeInvisible(name.replace(/(?! )\p{Zs}|␣|\\(?=u[\da-f]{4})/gu, escapeCharacter))
  .replace(/ {2,}|^ | $/g, (spaces) => "␣".repeat(spaces.length));

/** @type {(n: number, singular: string) => string} Returns "1 key" or "2 keys". */
export const plural = (n, singular) => `${formatCount(n)} ${singular}${n === 1 ? "" : "s"}`;

/** @type {(n: ?number) => string} */
export const formatCount = (n) => n == null ? "–" : Math.round(n).toLocaleString("en-US");

/** @type {(names: string[]) => string} Returns "a, b and c". */
export const formatList = (names) => new Intl.ListFormat("en-GB").format(names);

/** @type {(names: string[]) => string} Returns "a is" or "a and b are". */
export const formatSubject = (names) => `${formatList(names)} ${names.length > 1 ? "are" : "is"}`;

/** @type {(n: ?number) => string} */
export function formatBytes(n) {
  if (n == null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  while (n >= 1024 && i < units.length - 1) { n /= 1024; i++; }
  return `${n >= 100 || i === 0 ? Math.round(n) : n.toFixed(1)} ${units[i]}`;
}

/** @type {(millis: ?number) => string} */
export function formatMillis(millis) {
  if (millis == null) return "–";
  if (millis >= 1000) return `${(millis / 1000).toFixed(1)} s`;
  return `${millis >= 10 ? Math.round(millis) : millis.toFixed(1)} ms`;
}

/** @type {(seconds: number) => string} Rounds to a single unit, such as "5 min". */
export function formatDuration(seconds) {
  const rounded = Math.max(0, Math.round(seconds));
  if (rounded < 90) return `${rounded} s`;
  if (rounded < 5400) return `${Math.round(rounded / 60)} min`;
  if (rounded < 129600) return `${Math.round(rounded / 3600)} h`;
  return `${Math.round(rounded / 86400)} days`;
}

/** @type {(time: string | number | Date) => string} */
export const formatDate = (time) => new Date(time).toLocaleString("en-GB");

/** @type {(seconds: number) => string} Formats a Unix time as the local time of day. */
export const formatTime = (seconds) => new Date(seconds * 1000).toLocaleTimeString("en-GB");
