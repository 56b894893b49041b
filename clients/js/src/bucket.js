import { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, checkOptions } from "./arguments.js";
import { Batch } from "./batch.js";
import { parseVersion } from "./call.js";
import { Feed } from "./feed.js";
import { deleteOperation, putOperation } from "./operations.js";
import { countKeys, indexListing, keyListing } from "./pages.js";
import { declareIndex, dropIndex, readProperties, setProperties } from "./properties.js";
import { updateKey } from "./update.js";
import { Entry, listedEntry } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { RemoteBucket } from "./remote.js" */

/**
 * @template T
 * @implements {api.Bucket<T>}
 */
export class Bucket {
  #remote;
  #merge;

  /**
   * @param {RemoteBucket} remote
   * @param {api.BucketOptions<T>["merge"]} [merge]
   */
  constructor(remote, merge) {
    this.#remote = remote;
    this.#merge = merge;
  }

  /** @type {api.Bucket<T>["get"]} */
  async get(key, options = {}) {
    const entry = await this.fetch(key, options);
    return entry.value;
  }

  /** @type {api.Bucket<T>["fetch"]} */
  async fetch(key, options = {}) {
    checkOptions(options, CALL_OPTIONS);
    const rule = await this.#remote.readRule(options.signal);
    return new Entry(key, await this.#remote.read(key, options, rule), this.#merge);
  }

  /** @type {api.Bucket<T>["put"]} */
  async put(key, value, options = {}) {
    checkOptions(options, [...PUT_OPTIONS, ...CALL_OPTIONS]);
    const { version } = await this.#remote.run(putOperation(key, value, options), options);
    return { version: parseVersion(version) };
  }

  /** @type {api.Bucket<T>["delete"]} */
  async delete(key, options = {}) {
    checkOptions(options, [...DELETE_OPTIONS, ...CALL_OPTIONS]);
    const { status } = await this.#remote.run(deleteOperation(key, options), options);
    return status !== 404;
  }

  /** @type {api.Bucket<T>["update"]} */
  async update(key, change, options = {}) {
    checkOptions(options, ["ttl", ...CALL_OPTIONS]);
    return updateKey(this.#remote, this.#merge, key, change, options);
  }

  /** @type {api.Bucket<T>["keys"]} */
  keys(options = {}) {
    return keyListing(this.#remote, options).names();
  }

  /** @type {api.Bucket<T>["entries"]} */
  entries(options = {}) {
    return keyListing(this.#remote, options).entries(this.#remote, this.#merge);
  }

  /** @type {api.Bucket<T>["count"]} */
  count(options = {}) {
    return countKeys(this.#remote, options);
  }

  /** @type {api.Bucket<T>["query"]} */
  query(index, match, options = {}) {
    return indexListing(this.#remote, index, match, options).entries(this.#remote, this.#merge);
  }

  /** @type {api.Bucket<T>["queryKeys"]} */
  queryKeys(index, match, options = {}) {
    return indexListing(this.#remote, index, match, options).names();
  }

  /** @type {api.Bucket<T>["declareIndex"]} */
  async declareIndex(name, pointers, options = {}) {
    checkOptions(options, ["signal"]);
    await declareIndex(this.#remote, name, pointers, options.signal);
  }

  /** @type {api.Bucket<T>["dropIndex"]} */
  async dropIndex(name, options = {}) {
    checkOptions(options, ["signal"]);
    await dropIndex(this.#remote, name, options.signal);
  }

  /** @type {api.Bucket<T>["properties"]} */
  async properties(options = {}) {
    checkOptions(options, ["signal"]);
    return readProperties(this.#remote, options.signal);
  }

  /** @type {api.Bucket<T>["setProperties"]} */
  async setProperties(properties, options = {}) {
    checkOptions(options, ["signal"]);
    await setProperties(this.#remote, properties, options.signal);
  }

  /** @type {api.Bucket<T>["batch"]} */
  batch(/** @type {never[]} */ ...options) {
    if (options.length > 0) throw new TypeError("batch() has no options. Pass quorums to exec(), and a ttl to each operation.");
    return new Batch(this.#remote, this.#merge);
  }

  /** @type {api.Bucket<T>["watch"]} */
  async *watch(options = {}) {
    for await (const line of new Feed(this.#remote, options).lines()) {
      if (line.cursor) yield { kind: "cursor", position: line.cursor, caughtUp: Boolean(line.caught_up), waiting: line.waiting };
      else yield listedEntry(line, this.#merge);
    }
  }
}
