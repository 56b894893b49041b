// The properties and the declared indexes of a bucket.

import { checkName } from "./arguments.js";
import { Call } from "./call.js";
import { builtInType, formatJson, randomId, toUtf8 } from "./encoding.js";
import { RequestError } from "./errors.js";
import { sleep } from "./timing.js";

/** @import { RemoteBucket } from "./remote.js" */

const INDEX_POLL_INTERVAL = 200;

/**
 * @param {RemoteBucket} bucket
 * @param {AbortSignal | undefined} signal
 */
export async function readProperties({ cluster, name, path }, signal) {
  const request = { method: "GET", path: `/v1${path}/props`, params: {} };
  const { props = {} } = await cluster.runJson(new Call(`read the properties of ${name}`), request, "props", signal);
  return props;
}

/**
 * @param {RemoteBucket} bucket
 * @param {Record<string, unknown>} properties
 * @param {AbortSignal | undefined} signal
 */
export async function setProperties({ cluster, name, path }, properties, signal) {
  if (builtInType(properties) !== "Object") throw new TypeError("The properties must be an object, such as { ttl: 3600 }.");

  // A node of the PreviousRelease would replace all declarations. It rejects removals, so the request removes an unused name.
  const unusedIndex = `${randomId()}_bin`;
  const { indexes } = properties;
  if (builtInType(indexes) === "Object") properties = { ...properties, indexes: { ...Object(indexes), [unusedIndex]: null } };

  const headers = { "Content-Type": "application/json" };
  const request = { method: "PUT", path: `/v1${path}/props`, params: {}, headers, body: toUtf8(formatJson(properties)) };
  await cluster.runJson(new Call(`change the properties of ${name}`, { isWrite: true }), request, undefined, signal).catch((cause) => {
    const isOlderNode = cause instanceof RequestError && cause.message.includes(unusedIndex);
    if (!isOlderNode) throw cause;

    const message = `Could not change the indexes of ${name}, because a node runs an older release. Upgrade all nodes first.`;
    throw new RequestError(message, { cause, httpStatus: cause.httpStatus, code: cause.code });
  });
}

/**
 * Declares an index, and waits until it is ready.
 * @param {RemoteBucket} bucket
 * @param {string} index
 * @param {string | readonly string[]} pointers
 * @param {AbortSignal | undefined} signal
 */
export async function declareIndex(bucket, index, pointers, signal) {
  checkName("index", index);
  const list = [pointers].flat();
  const arePointers = list.length > 0 && list.every((pointer) => typeof pointer === "string");
  if (!arePointers) throw new TypeError('An index needs a JSON Pointer such as "/email", or an array of them.');

  await setProperties(bucket, { indexes: { [index.toLowerCase()]: list.length === 1 ? list[0] : list } }, signal);
  for (;;) {
    const { state } = await readIndex(bucket, index, signal);
    if (state === "ready") return;
    await sleep(INDEX_POLL_INTERVAL, signal, bucket.cluster.closed);
  }
}

/**
 * @param {RemoteBucket} bucket
 * @param {string} index
 * @param {AbortSignal | undefined} signal
 */
export async function dropIndex(bucket, index, signal) {
  checkName("index", index);
  const { inherited } = await readIndex(bucket, index, signal);
  if (inherited) throw new RequestError(`The bucket type ${bucket.type} declares the index ${index}, so remove it from that type.`);

  await setProperties(bucket, { indexes: { [index.toLowerCase()]: null } }, signal);
}

/**
 * Returns the status of a declared index.
 * @param {RemoteBucket} bucket
 * @param {string} index
 * @param {AbortSignal | undefined} signal
 */
async function readIndex({ cluster, name, path }, index, signal) {
  const request = { method: "GET", path: `/v1${path}/index`, params: {} };
  const { indexes = {} } = await cluster.runJson(new Call(`read the indexes of ${name}`), request, "indexes", signal);

  const field = index.toLowerCase();
  if (Object.hasOwn(indexes, field)) return indexes[field];
  throw new RequestError(`The bucket ${name} does not declare the index ${index}.`, { code: "unknown_index" });
}
