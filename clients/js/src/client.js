import { QUORUM_OPTIONS, checkOptions } from "./arguments.js";
import { Bucket } from "./bucket.js";
import { Cluster } from "./cluster.js";
import { Counter, FieldMap, StringSet } from "./datatypes.js";
import { LeaseLostError } from "./errors.js";
import { acquireLock } from "./lock.js";
import { bucketListing } from "./pages.js";
import { RemoteBucket } from "./remote.js";
import { SessionTokens } from "./session.js";

/** @import * as api from "./api.js" */
/** @import { Transport } from "./internal.js" */

/** @implements {api.Database} */
class Database {
  #cluster;
  #tokens;

  /**
   * @param {Cluster} cluster
   * @param {SessionTokens} [tokens]
   */
  constructor(cluster, tokens) {
    this.#cluster = cluster;
    this.#tokens = tokens;
  }

  /** @type {api.Database["bucket"]} */
  bucket(name, options = {}) {
    checkOptions(options, ["type", "merge", "resolve", ...QUORUM_OPTIONS]);
    const { merge, resolve, ...typeOptions } = options;
    const remote = this.#remote("default", name, typeOptions);
    remote.resolve = resolve;
    remote.hasMerge = merge !== undefined;
    return new Bucket(remote, merge);
  }

  /** @type {api.Database["buckets"]} */
  buckets(options = {}) {
    return bucketListing(this.#cluster, options);
  }

  /** @type {api.Database["counter"]} */
  counter(bucket, key, options = {}) {
    const remote = this.#remote("counters", bucket, options);
    return new Counter(remote, key, remote.hasChosenType ? undefined : this.#remote("default", bucket, options));
  }

  /** @type {api.Database["set"]} */
  set(bucket, key, options = {}) {
    return new StringSet(this.#remote("sets", bucket, options), key);
  }

  /** @type {api.Database["map"]} */
  map(bucket, key, options = {}) {
    return new FieldMap(this.#remote("maps", bucket, options), key);
  }

  /** @type {api.Database["acquire"]} */
  async acquire(bucket, key, options = {}) {
    checkOptions(options, ["type", "ttl", "wait", "signal"]);
    const remote = this.#remote("consistent", bucket, { type: options.type, consistency: "linearizable" });
    remote.isUrgent = true; // The holder's own requests must not delay its renewals.
    return acquireLock(remote, key, options);
  }

  /** @type {api.Database["lock"]} */
  async lock(bucket, key, work, options = {}) {
    if (typeof work !== "function") throw new TypeError("The third argument of lock() must be a function. The options come last.");
    const lease = await this.acquire(bucket, key, options);
    let workSucceeded = false;
    try {
      const result = await work(lease);
      workSucceeded = true;
      return result;
    } finally {
      // A failed release must neither hide the error of the work, nor make finished work look like a failure.
      await lease.release().catch((error) => {
        if (workSucceeded && error instanceof LeaseLostError) throw error;
        this.#cluster.warn(`Could not release the lock ${bucket}/${key}, which expires by itself. ${error}`);
      });
    }
  }

  /**
   * @param {string} defaultType
   * @param {string} name
   * @param {api.TypeOptions} options
   */
  #remote(defaultType, name, options) {
    checkOptions(options, ["type", ...QUORUM_OPTIONS]);
    const { type = defaultType, ...quorums } = options;
    const remote = new RemoteBucket(this.#cluster, this.#tokens, type, name, quorums);
    remote.hasChosenType = options.type !== undefined;
    return remote;
  }
}

/** @implements {api.Session} */
class Session extends Database {
  #tokens;

  /**
   * @param {Cluster} cluster
   * @param {SessionTokens} tokens
   */
  constructor(cluster, tokens) {
    super(cluster, tokens);
    this.#tokens = tokens;
  }

  export() {
    return this.#tokens.export();
  }
}

/** @implements {api.Client} */
export class Client extends Database {
  #cluster;

  /**
   * @param {api.ClientOptions} options
   * @param {Transport} transport
   */
  constructor(options, transport) {
    const cluster = new Cluster(options, transport);
    super(cluster);
    this.#cluster = cluster;
  }

  /** @type {api.Client["session"]} */
  session(exported) {
    return new Session(this.#cluster, new SessionTokens(exported));
  }

  close() {
    this.#cluster.close();
  }
}
