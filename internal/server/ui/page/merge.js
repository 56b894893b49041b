// @ts-check
// Suggests one value to replace the siblings of a key. A suggestion contains all the data of every sibling, and siblings that
// contradict each other get no suggestion. The node's "resolve" rules are not used, because each of them can drop data.

import { escapeInvisible } from "./format.js";
import { textOf } from "./values.js";

/**
 * @import { Value } from "./values.js"
 *
 * @typedef {object} Suggestion
 * @property {string} text
 * @property {string} type The content type.
 * @property {string} origin Tells the user how the text was made, or why there is none.
 * @property {boolean} [needsChoice] Whether there is no suggestion, so that the user must choose a sibling to start from.
 *
 * @typedef {string | Tree[] | Map<string, Tree>} Tree A JSON value. A scalar stays JSON text, so a number keeps all of its digits.
 */

const MAX_DEPTH = 32;
const MAX_MERGED_BYTES = 1 << 20;

/** The message completes the sentence "No merge is suggested, because". */
class MergeConflict extends Error {}

/** @type {(items: unknown[]) => boolean} */
const allEqual = (items) => items.every((item) => item === items[0]);

/** @type {(text: string) => boolean} */
export function isJSON(text) {
  try { JSON.parse(text); return true; } catch { return false; }
}

/** @type {(text: string) => Tree} */
function parseTree(text) {
  if (!isJSON(text)) throw new MergeConflict("a sibling is not valid JSON");
  // The text is valid, so its commas and colons can be skipped.
  const tokens = text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]]|[\w.+-]+/g).reverse();
  /** @type {(depth: number) => Tree} */
  function parseValue(depth) {
    if (depth > MAX_DEPTH) throw new MergeConflict("a sibling is nested too deeply");
    const token = tokens.pop();
    if (token === "[") {
      const elements = [];
      while (tokens.at(-1) !== "]") elements.push(parseValue(depth + 1));
      tokens.pop();
      return elements;
    }
    if (token === "{") {
      const fields = new Map();
      while (tokens.at(-1) !== "}") {
        const name = JSON.parse(tokens.pop());
        if (fields.has(name)) throw new MergeConflict(`a sibling repeats the field “${name}”`);
        fields.set(name, parseValue(depth + 1));
      }
      tokens.pop();
      return fields;
    }
    return token.startsWith('"') ? JSON.stringify(JSON.parse(token)) : token;
  }
  return parseValue(0);
}

/** @type {(tree: Tree, sortFields?: boolean) => string} */
function formatTree(tree, sortFields) {
  if (typeof tree === "string") return tree;
  if (Array.isArray(tree)) return `[${tree.map((element) => formatTree(element, sortFields)).join(",")}]`;
  const fields = [...tree].map(([name, value]) => `${JSON.stringify(name)}:${formatTree(value, sortFields)}`);
  if (sortFields) fields.sort();
  return `{${fields.join(",")}}`;
}

/**
 * Returns the first list, followed by what the other lists add. An item occurs as often as in the list that repeats it most.
 * @template T
 * @param {T[][]} lists
 * @param {(item: T) => string} [identify] Returns the same text for equal items.
 * @returns {T[]}
 */
function mergeLists(lists, identify = String) {
  const merged = new Map();
  for (const list of lists) {
    const counts = new Map();
    for (const item of list) {
      const id = identify(item);
      counts.set(id, (counts.get(id) ?? 0) + 1);
      merged.set(`${counts.get(id)} ${id}`, item);
    }
  }
  return [...merged.values()];
}

/** @type {<T>(pairs: [string, T][]) => [string, T[]][]} */
const groupByName = (pairs) => [...Map.groupBy(pairs, ([name]) => name)].map(([name, group]) => [name, group.map(([, value]) => value)]);

/** @type {(trees: Tree[], path: string) => Tree} */
function mergeTrees(trees, path) {
  if (trees.every(Array.isArray)) return mergeLists(trees, (element) => formatTree(element, true));
  if (trees.every((tree) => tree instanceof Map)) {
    const fields = groupByName(trees.flatMap((tree) => [...tree]));
    return new Map(fields.map(([name, values]) => [name, mergeTrees(values, `${path}/${name}`)]));
  }
  if (!allEqual(trees)) throw new MergeConflict(`the siblings have different values${path && ` in the field “${path}”`}`);
  return trees[0];
}

/** @type {(texts: string[]) => string} */
function mergeLines(texts) {
  const lines = mergeLists(texts.filter(Boolean).map((text) => text.replace(/\r?\n$/, "").split(/\r?\n/)));
  if (texts.some((text) => text.endsWith("\n"))) lines.push("");
  return lines.join(texts.some((text) => text.includes("\r\n")) ? "\r\n" : "\n");
}

/** @type {(header: string) => boolean} Index terms and links are lists, whereas user metadata has one value for each name. */
const isListHeader = (header) => !header.startsWith("x-cartwheel-meta-");

/** @type {(values: Value[]) => [string, string[]][]} */
const metadataByName = (values) => groupByName(values.flatMap((value) => value.meta));

/** @type {(values: Value[]) => Object<string, string>} The headers that carry the metadata, index terms and links of all values. */
export const mergeMetadata = (values) => Object.fromEntries(metadataByName(values).map(([name, contents]) =>
  [name, isListHeader(name) ? mergeLists(contents.map((content) => content.split(", "))).join(", ") : contents.at(-1)]));

/** @type {(values: Value[]) => {text: string, origin: string}} Throws a MergeConflict if any merge would drop data. */
function mergeSiblings(values) {
  if (values.reduce((sum, value) => sum + value.data.length, 0) > MAX_MERGED_BYTES) throw new MergeConflict("the siblings are too large");
  const texts = values.map(textOf);
  if (texts.includes(null)) throw new MergeConflict("a sibling is binary or compressed");
  const types = values.map((value) => value.type.toLowerCase().replace(/;\s*charset=utf-8$/, ""));
  if (!allEqual(types)) throw new MergeConflict("the siblings have different content types");
  for (const [name, contents] of metadataByName(values)) {
    if (!isListHeader(name) && !allEqual(contents)) throw new MergeConflict(`the siblings have different values in the header ${name}`);
  }
  if (allEqual(texts)) return { text: texts[0], origin: "All siblings have this value." };
  if (!types[0].includes("json")) return { text: mergeLines(texts), origin: "The suggested value combines the lines of all siblings." };
  return { text: formatTree(mergeTrees(texts.map(parseTree), "")), origin: "The suggested value has every field and array element of all siblings." };
}

/** @type {(values: Value[]) => Suggestion} */
export function suggestMerge(values) {
  if (!values.length) return { text: "", type: "text/plain", origin: "" };
  const { type } = values[0];
  if (values.length === 1) return { text: textOf(values[0]) ?? "", type, origin: "" };
  try {
    const { text, origin } = mergeSiblings(values);
    return { text, type, origin: `${origin} You can edit it before you write it.` };
  } catch (error) {
    if (!(error instanceof MergeConflict)) throw error;
    const origin = `No merge is suggested, because ${escapeInvisible(error.message)}. Choose a sibling above, and add what you need from the others.`;
    return { text: "", type, origin, needsChoice: true };
  }
}
