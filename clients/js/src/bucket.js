import { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, checkOptions } from "./arguments.js";
import { Batch } from "./batch.js";
import { parseVersion } from "./call.js";
import { unescapeName } from "./encoding.js";
import { ConditionError, UnavailableError, UnknownOutcomeError } from "./errors.js";
import { Feed } from "./feed.js";
import { CONTEXT_READS, contextToOverwrite, deleteOperation, needsContext, needsNewContext, putOperation } from "./operations.js";
import { allowsWeakerRead } from "./overload.js";
import { indexListing, keyListing, readPages } from "./pages.js";
import { backoff, sleep } from "./timing.js";
import { Entry } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Result } from "./internal.js" */
/** @import { Listing } from "./pages.js" */
/** @import { RemoteBucket } from "./remote.js" */

const MAX_UPDATE_CONFLICTS = 100;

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
    return new Entry(key, await this.#remote.read(key, options), this.#merge);
  }

  /** @type {api.Bucket<T>["put"]} */
  async put(key, value, options = {}) {
    checkOptions(options, [...PUT_OPTIONS, ...CALL_OPTIONS]);
    const operation = putOperation(key, value, options);
    const readsContext = needsContext(operation);
    for (let retries = 0; ; retries++) {
      if (readsContext) operation.context = await this.#readContext(key, options);
      try {
        const { version } = await this.#remote.run(operation, options);
        return { version: parseVersion(version) };
      } catch (error) {
        if (!readsContext || !needsNewContext(error, retries)) throw error;
      }
      await sleep(backoff(retries), options.signal, this.#remote.cluster.closed);
    }
  }

  /** @type {api.Bucket<T>["delete"]} */
  async delete(key, options = {}) {
    checkOptions(options, [...DELETE_OPTIONS, ...CALL_OPTIONS]);
    const operation = deleteOperation(key, options);
    // A repeated call must not take a new context, which would cover the values written since the first call.
    if (operation.hasNewId && needsContext(operation)) {
      const read = await this.#remote.readContext(key, this.#remote.optionsBeforeRemoval(options));
      if (read.status === 404) return false;
      operation.context = contextToOverwrite(read);
    }
    const { status } = await this.#remote.run(operation, options);
    return status !== 404;
  }

  /** @type {api.Bucket<T>["update"]} */
  async update(key, change, options = {}) {
    checkOptions(options, ["ttl", ...CALL_OPTIONS]);
    const { ttl, ...callOptions } = options;
    for (let attempt = 1; ; attempt++) {
      const { value, context } = new Entry(key, await this.#remote.readForUpdate(key, callOptions), this.#merge);
      const newValue = await change(value);
      try {
        await this.put(key, newValue, { ...callOptions, ttl, context });
        return newValue;
      } catch (error) {
        if (error instanceof UnknownOutcomeError) {
          const message =
            `The update of ${this.#remote.name}/${key} may or may not have been applied. ` +
            "Another update could apply the change twice, so read the key and decide.";
          throw new UnknownOutcomeError(message, { cause: error, status: error.status, requestId: undefined });
        }
        if (!(error instanceof ConditionError) || attempt === MAX_UPDATE_CONFLICTS) throw error;
      }
      await sleep(backoff(attempt - 1), options.signal);
    }
  }

  /** @type {api.Bucket<T>["keys"]} */
  async *keys(options = {}) {
    const listing = keyListing(this.#remote, options);
    for await (const key of readPages(this.#remote.cluster, listing, "keys")) yield unescapeName(key);
  }

  /** @type {api.Bucket<T>["entries"]} */
  entries(options = {}) {
    return this.#listEntries(keyListing(this.#remote, options));
  }

  /** @type {api.Bucket<T>["query"]} */
  query(index, match, options = {}) {
    return this.#listEntries(indexListing(this.#remote, index, match, options));
  }

  /** @type {api.Bucket<T>["batch"]} */
  batch() {
    return new Batch(this.#remote, this.#merge);
  }

  /** @type {api.Bucket<T>["watch"]} */
  async *watch(options = {}) {
    for await (const line of new Feed(this.#remote, options).lines()) {
      if (line.cursor) yield { kind: "cursor", position: line.cursor, caughtUp: Boolean(line.caught_up), waiting: line.waiting };
      else yield this.#toListedEntry(line);
    }
  }

  /**
   * @param {string} key
   * @param {api.CallOptions} options
   */
  async #readContext(key, options) {
    for (const quorums of CONTEXT_READS) {
      try {
        return contextToOverwrite(await this.#remote.readContext(key, { ...options, ...quorums }));
      } catch (error) {
        if (!(error instanceof UnavailableError && allowsWeakerRead(error))) throw error;
      }
    }
    return "";
  }

  /** @param {Listing} listing */
  async *#listEntries(listing) {
    listing.params.resolve = this.#remote.resolve;
    for await (const object of readPages(this.#remote.cluster, listing, "objects")) {
      if (object.status !== 404) yield this.#toListedEntry(object);
    }
  }

  /** @param {Result} result */
  #toListedEntry({ key = "", term, ...result }) {
    return new Entry(unescapeName(key), { ...result, term: term && unescapeName(term) }, this.#merge);
  }
}
