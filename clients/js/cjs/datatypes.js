// Code generated from src/datatypes.js by "npm run generate". DO NOT EDIT.
"use strict";
const { CALL_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } = require("./arguments.js");
const { CartwheelError, RequestError } = require("./errors.js");
const { deleteOperation, getOperation, updateOperation } = require("./operations.js");
const { RIAK_COUNTER_TYPE } = require("./response.js");
const { Entry, storedValues } = require("./values.js");
const OPERATION_OPTIONS = ["ttl", ...WRITE_OPTIONS, ...CALL_OPTIONS];
class DataType {
  #remote;
  #key;
  #route;
  constructor(remote, key, route = "datatypes") {
    this.#remote = remote;
    this.#key = key;
    this.#route = route;
  }
  async fetch(options = {}) {
    checkOptions(options, CALL_OPTIONS);
    return new Entry(this.#key, await this.#read(options));
  }
  async delete(options = {}) {
    checkOptions(options, [...WRITE_OPTIONS, ...CALL_OPTIONS]);
    const { status } = await this.#remote.run(deleteOperation(this.#key, options), options);
    return status !== 404;
  }
  apply(update, options, params) {
    checkOptions(options, OPERATION_OPTIONS);
    return this.#remote.run(updateOperation(this.#key, update, options, this.#route), options, params);
  }
  async applyRemoval(update, options) {
    checkOptions(options, OPERATION_OPTIONS);
    const context = options.context ?? (await this.#read(this.#remote.optionsBeforeRemoval(options))).context;
    if (context) await this.apply(update, { ...options, context }); // Only a missing value has no context.
  }
  #read(options) {
    return this.#remote.run(getOperation(this.#key, this.#route), options);
  }
}
class Counter extends DataType {
  #isRiakCounter;
  #riakBucket;
  constructor(remote, key, riakBucket) {
    const isRiakCounter = remote.type === "default";
    super(remote, key, isRiakCounter ? "counters" : "datatypes");
    this.#isRiakCounter = isRiakCounter;
    this.#riakBucket = riakBucket;
  }
  async fetch(options = {}) {
    const entry = await super.fetch(options);
    const bucket = this.#riakBucket;
    if (!entry.exists && bucket && (await hasRiakCounter(bucket, entry.key, options))) {
      const advice = 'Pass type: "default" to use it, or type: "counters" to use a new counter.';
      throw new RequestError(`${bucket.name}/${entry.key} is one of Riak's counters. ${advice}`, { code: "wrong_data_type" });
    }
    if (ArrayBuffer.isView(entry.value)) throw new TypeError('A browser cannot read "." or ".." as one of Riak\'s counters.');
    return entry;
  }
  async get(options = {}) {
    const { value = 0 } = await this.fetch(options);
    return value;
  }
  async increment(amount = 1, options = {}) {
    checkInteger("amount", amount);
    const { value } = this.#isRiakCounter
      ? await this.apply(amount, options, { returnvalue: true })
      : await this.apply({ increment: amount }, options, { returnbody: true });
    return /** @type {api.Integer | undefined} */ (value);
  }
}
class StringSet extends DataType {
  async get(options = {}) {
    const { value = [] } = await this.fetch(options);
    return value;
  }
  async add(elements, options = {}) {
    const list = toList(elements);
    if (list.length > 0) await this.apply({ add_all: list }, options);
  }
  async remove(elements, options = {}) {
    const list = toList(elements);
    if (list.length > 0) await this.applyRemoval({ remove_all: list }, options);
  }
}
class FieldMap extends DataType {
  async get(options = {}) {
    const { value = {} } = await this.fetch(options);
    return value;
  }
  async update(changes, options = {}) {
    await this.apply(toMapUpdate(changes), options);
  }
  async remove(fields, options = {}) {
    const list = toList(fields);
    if (list.length > 0) await this.applyRemoval({ remove: list }, options);
  }
}
async function hasRiakCounter(bucket, key, options) {
  try {
    const result = await bucket.run(getOperation(key, "counters"), options);
    return storedValues(result).some(({ content_type }) => content_type === RIAK_COUNTER_TYPE);
  } catch (error) {
    if (error instanceof CartwheelError && [403, 409].includes(error.httpStatus ?? 0)) return false;
    throw error;
  }
}
function toList(strings) {
  return typeof strings === "string" ? [strings] : [...strings];
}
function toMapUpdate(changes) {
  const updates = Object.entries(changes).map(([field, change]) => [field, toFieldUpdate(field, change)]);
  return { update: Object.fromEntries(updates) };
}
function toFieldUpdate(field, change) {
  if (field.endsWith("_map")) return toMapUpdate(change);
  if (field.endsWith("_flag") && typeof change === "boolean") return change ? "enable" : "disable";
  if (field.endsWith("_set")) {
    checkOptions(change, ["add", "remove"]);
    return { remove_all: toList(change.remove ?? []), add_all: toList(change.add ?? []) };
  }
  if (field.endsWith("_counter")) checkInteger(`amount for ${field}`, change);
  return change;
}
module.exports = { Counter, StringSet, FieldMap };
