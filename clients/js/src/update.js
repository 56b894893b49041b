// Reads a key, changes its value and writes it back, without losing a concurrent change or an attribute of the value.

import { ConditionError, RequestError, UnavailableError, UnknownOutcomeError } from "./errors.js";
import { putOperation } from "./operations.js";
import { backoff, sleep } from "./timing.js";
import { Entry, JSON_TYPE, TEXT_TYPE, lastExpiry, newestOf, storedValues } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Metadata, Operation, Result, StoredValue } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */

const MAX_CONFLICTS = 100;
// With json_merge, the later of two updates would win every field, including those that only the other update has changed.
const MERGING_RULES = ["union", "max"];
// A node says this if the update may read one replica instead, because its write would still succeed.
const CAN_CONTINUE = "can continue with r=1";
const GZIP_MAGIC = [0x1f, 0x8b];

/**
 * @template T
 * @param {RemoteBucket} remote
 * @param {api.BucketOptions<T>["merge"]} merge
 * @param {string} key
 * @param {(current: T | undefined) => T | Promise<T>} change
 * @param {api.CallOptions & api.Expiry} options
 */
export async function updateKey(remote, merge, key, change, { ttl, ...options }) {
  const canMerge = merge !== undefined || MERGING_RULES.includes(remote.resolve ?? "");
  if (!canMerge) options.consistency = "linearizable";

  let rule = canMerge ? remote.resolve : undefined;
  if (merge) rule = (await remote.isConsistent(options.signal)) ? undefined : "siblings";

  for (let attempt = 1; ; attempt++) {
    const read = await readForUpdate(remote, key, options, rule);
    const entry = new Entry(key, read, merge);
    const newValue = await change(entry.value);
    try {
      await remote.run(rewriteOperation(read, entry, newValue, ttl), options);
      return newValue;
    } catch (error) {
      if (error instanceof UnknownOutcomeError) {
        const message =
          `The update of ${remote.name}/${key} may or may not have been applied. ` +
          "Another update could apply the change twice, so read the key and decide.";
        throw new UnknownOutcomeError(message, { cause: error, httpStatus: error.httpStatus, code: error.code, requestId: undefined });
      }
      if (!(error instanceof ConditionError) || attempt === MAX_CONFLICTS) throw error;
    }
    await sleep(backoff(attempt - 1), options.signal);
  }
}

/**
 * Reads the key, and throws if an update of it could lose a concurrent change.
 * @param {RemoteBucket} remote
 * @param {string} key
 * @param {api.CallOptions} options
 * @param {string | undefined} rule
 */
async function readForUpdate(remote, key, options, rule) {
  const failure = `Could not update ${remote.name}/${key}, because a concurrent change could be lost.`;
  const atomicRemedy = 'open the bucket with type: "consistent", where an update is atomic.';

  const read = await remote.read(key, options, rule).catch((cause) => {
    const canContinue = cause instanceof UnavailableError && cause.message.includes(CAN_CONTINUE);
    if (canContinue) return remote.read(key, { ...options, r: 1 }, rule);

    const isOrdinaryType = cause instanceof RequestError && cause.message.includes("requires a consistent bucket type");
    if (!isOrdinaryType) throw cause;

    const { httpStatus, code } = cause;
    throw new RequestError(`${failure} Give the bucket a "merge" function, or ${atomicRemedy}`, { cause, httpStatus, code });
  });

  const discardsSiblings = read.receipt?.includes("lossy=true");
  if (discardsSiblings) throw new RequestError(`${failure} Set the bucket property allow_mult to true, or ${atomicRemedy}`);
  return read;
}

/**
 * Returns the put that replaces the values of a read, and keeps their attributes.
 * @template T
 * @param {Result} read
 * @param {Entry<T>} entry
 * @param {T} value
 * @param {api.Expiry["ttl"]} ttl
 * @returns {Operation}
 */
function rewriteOperation(read, { key, context, values }, value, ttl) {
  const stored = storedValues(read);
  if (stored.length === 0) return putOperation(key, value, { context, ttl });

  const newest = newestOf(stored);
  const { meta, indexes, link } = newest;
  if (JSON.stringify([meta, indexes, link]).includes("\ufffd")) {
    throw new RequestError(`Could not update the key "${key}", because its metadata is not UTF-8. Replace the value with put().`);
  }

  const { content_type, content_encoding } = keptFormat(newest, values[stored.indexOf(newest)], value);
  const operation = putOperation(key, value, { context, contentType: content_type, ttl: ttl ?? lastExpiry(stored) });
  return Object.assign(operation, { content_encoding, meta, indexes, link });
}

/**
 * Returns the content type and the encoding of the old value, as far as they are true of the new value.
 * @param {StoredValue} stored
 * @param {unknown} oldValue
 * @param {unknown} value
 * @returns {Metadata}
 */
function keptFormat({ content_type = "", content_encoding }, oldValue, value) {
  if (ArrayBuffer.isView(value)) {
    if (!ArrayBuffer.isView(oldValue)) return {};

    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    const hasLostEncoding = content_encoding === "gzip" && GZIP_MAGIC.some((byte, i) => bytes[i] !== byte);
    return { content_type, content_encoding: hasLostEncoding ? undefined : content_encoding };
  }

  // A node refuses an empty form.
  const fitsAsText = typeof value === "string" && (value === "" ? /^text\//i : TEXT_TYPE).test(content_type);
  if (!fitsAsText && !JSON_TYPE.test(content_type)) return {};
  return { content_type: content_type.replace(/charset=(?!utf-8$).*/i, "charset=utf-8") };
}
