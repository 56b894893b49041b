// Code generated from src/update.js by "npm run generate". DO NOT EDIT.
"use strict";
const { ConditionError, RequestError, UnavailableError, UnknownOutcomeError } = require("./errors.js");
const { putOperation } = require("./operations.js");
const { backoff, sleep } = require("./timing.js");
const { Entry, JSON_TYPE, TEXT_TYPE, lastExpiry, newestOf, storedValues } = require("./values.js");
const MAX_CONFLICTS = 100;
const MERGING_RULES = ["union", "max"];
const CAN_CONTINUE = "can continue with r=1";
const GZIP_MAGIC = [0x1f, 0x8b];
async function updateKey(remote, merge, key, change, { ttl, ...options }) {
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
function keptFormat({ content_type = "", content_encoding }, oldValue, value) {
  if (ArrayBuffer.isView(value)) {
    if (!ArrayBuffer.isView(oldValue)) return {};
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    const hasLostEncoding = content_encoding === "gzip" && GZIP_MAGIC.some((byte, i) => bytes[i] !== byte);
    return { content_type, content_encoding: hasLostEncoding ? undefined : content_encoding };
  }
  const fitsAsText = typeof value === "string" && (value === "" ? /^text\//i : TEXT_TYPE).test(content_type);
  if (!fitsAsText && !JSON_TYPE.test(content_type)) return {};
  return { content_type: content_type.replace(/charset=(?!utf-8$).*/i, "charset=utf-8") };
}
module.exports = { updateKey };
