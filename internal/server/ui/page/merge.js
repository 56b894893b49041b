// Suggests one value to replace the siblings of a key. The node merges JSON values, because it keeps every digit of a number.

import { decodeUTF8, sendRequest } from "./api.js";

/** @typedef {{text: string, type: string, origin: string}} Suggestion "origin" tells the user how the text was made. */

/** The node's rules for merging, by the first character of a JSON value. */
const RULES = {
  "[": { name: "union", method: "is the union of the arrays" },
  "{": { name: "json_merge", method: "has the fields of all siblings, and the newest sibling wins where they differ" },
  number: { name: "max", method: "is the largest of the numbers" },
};

/** @type {(method: string) => string} */
const originOf = (method) => `The suggested value ${method}. You can edit it before you write it.`;

/**
 * @param {string} url The path and query of the read.
 * @param {import("./api.js").ApiResponse & {values: import("./values.js").Value[]}} read
 * @returns {Promise<Suggestion>}
 */
export async function suggestMerge(url, { values, headers }) {
  if (!values.length) return { text: "", type: "text/plain", origin: "" };
  const texts = values.map((value) => decodeUTF8(value.data)), { type } = values[0];
  if (values.length === 1) return { text: texts[0], type, origin: "" };
  if (!type.includes("json")) {
    return { text: [...new Set(texts.flatMap((each) => each.split("\n")))].join("\n"), type, origin: originOf("combines the lines of all siblings") };
  }
  const rule = RULES[texts[0].trimStart()[0]] || RULES.number;
  const merged = await sendRequest("GET", `${url}${url.includes("?") ? "&" : "?"}resolve=${rule.name}`);
  // A response with another context may lack a sibling that the write would replace.
  if (merged.status === 200 && merged.receipt?.resolved && merged.headers.get("X-Riak-Vclock") === headers.get("X-Riak-Vclock")) {
    return { text: decodeUTF8(merged.data), type, origin: originOf(rule.method) };
  }
  const newest = values.reduce((a, b) => b.time >= a.time ? b : a);
  return { text: decodeUTF8(newest.data), type: newest.type, origin: "The node could not merge these siblings. This is a copy of one of them, so add what you need from the others." };
}
