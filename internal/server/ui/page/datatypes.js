// Recognises and reads the values of data types: counters, sets, maps and HyperLogLog sketches.

import { decodeUTF8, isMissing, keyPath, parseJSON, propsPath, sendRequest } from "./api.js";

/**
 * @typedef {string | boolean | string[] | {[field: string]: Item}} Item A value or a field. A number is a string of digits, which is exact.
 *
 * @typedef {object} DataType How the value of a key is read and updated.
 * @property {string} name The property datatype of the bucket, such as "set".
 * @property {string} path The route for reads and updates.
 * @property {boolean} [legacy] Whether the key is a Riak 1.4 counter in an ordinary bucket.
 *
 * @typedef {{value?: Item, context?: string, expires?: ?string}} TypedValue It is empty if the key does not exist.
 */

/** The data types of the bucket types that the first update creates. */
export const BUILT_IN_TYPES = new Map([["counters", "counter"], ["gsets", "gset"], ["hlls", "hll"], ["maps", "map"], ["sets", "set"]]);

export const TYPE_LABELS = { counter: "counter", set: "set", gset: "grow-only set", map: "map", hll: "HyperLogLog sketch" };

export const COUNTER_CONTENT_TYPE = "application/riak_counter";

/** @type {(path: string, resource: string) => string} Turns the path of a key into that of its data type or counter. */
export const typedPath = (path, resource) => path.replace(/\/keys(\/[^/]*)$/, `/${resource}$1`);

/** @type {(path: string) => DataType} */
export const legacyCounter = (path) => ({ name: "counter", path: typedPath(path, "counters"), legacy: true });

/**
 * Reads the properties of a key's bucket, and finds out whether the bucket has a data type.
 * @type {(place: import("./data.js").Place) => Promise<{dataType?: DataType, props?: Object<string, any>, failure?: import("./api.js").ApiResponse}>}
 */
export async function fetchBucket(place) {
  const response = await sendRequest("GET", propsPath(place));
  if (response.status !== 200 && !isMissing(response)) return { failure: response };
  const props = parseJSON(response)?.props, name = props ? props.datatype : BUILT_IN_TYPES.get(place.type);
  return { props, dataType: name && { name, path: typedPath(keyPath(place), "datatypes") } };
}

/** @type {(json: string) => any} Parses JSON whose numbers are integers, and returns them as strings. JSON.parse would round them. */
const parseExactly = (json) => JSON.parse(json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+/g, (token) => token.startsWith('"') ? token : `"${token}"`));

/**
 * typed is null if the read has failed.
 * @type {(dataType: DataType, query: string) => Promise<import("./api.js").ApiResponse & {typed: ?TypedValue}>}
 */
export async function readTyped({ path, legacy }, query) {
  const response = await sendRequest("GET", path + query);
  if (response.status !== 200) return { ...response, typed: isMissing(response) ? {} : null };
  try {
    const body = parseExactly(decodeUTF8(response.data));
    return { ...response, typed: { ...(legacy ? { value: body } : body), expires: response.headers.get("X-Cartwheel-Expires") } };
  } catch (e) {
    return { ...response, status: 0, error: `the response is not valid JSON: ${e.message}`, typed: null };
  }
}

/**
 * Returns the JSON of the value in the response to a typed read.
 * @param {string} body
 * @param {boolean} truncated Whether the end of the body is missing.
 * @returns {string}
 */
export function valueText(body, truncated) {
  const rest = body.trim().replace(/^\{"type":"\w+","value":/, "");
  return (truncated ? rest : rest.replace(/\}$/, "")).replace(/(?<=[\]}]),"context":"[^"]*"?$/, "");
}
