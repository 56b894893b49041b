// Suggests one value to replace the siblings of a key. JSON values follow the rules of the server's "resolve" property.

import { text } from "./api.js";

/**
 * @param {import("./values.js").Value[]} values
 * @returns {{text: string, type: string, origin: string}} "origin" tells the user how the text was made.
 */
export function suggestMerge(values) {
  if (!values.length) return { text: "", type: "text/plain", origin: "" };
  const texts = values.map((value) => text(value.data)), { type } = values[0];
  if (values.length === 1) return { text: texts[0], type, origin: "" };
  const suggest = (merged, method) => ({ text: merged, type, origin: `The suggested value ${method}. You can edit it before you write it.` });
  try {
    const documents = texts.map((each) => JSON.parse(each));
    if (documents.every(Array.isArray)) {
      const elements = new Map(documents.flat().map((element) => [JSON.stringify(element), element]));
      return suggest(JSON.stringify([...elements.values()]), "is the union of the arrays");
    }
    if (documents.every((each) => typeof each === "number")) return suggest(String(Math.max(...documents)), "is the largest of the numbers");
    if (documents.every((each) => each && typeof each === "object")) {
      const oldestFirst = values.toSorted((a, b) => a.time - b.time).map((value) => JSON.parse(text(value.data)));
      return suggest(JSON.stringify(Object.assign({}, ...oldestFirst)), "has the fields of all siblings, and the newest sibling wins where they differ");
    }
  } catch { /* the values are not JSON */ }
  return suggest([...new Set(texts.flatMap((each) => each.split("\n")))].join("\n"), "combines the lines of all siblings");
}
