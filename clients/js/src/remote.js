import { checkName } from "./arguments.js";
import { Call, isSuccess } from "./call.js";
import { escapeName, isDotSegment, toUtf8 } from "./encoding.js";
import { KeyCall, attemptNumber, getOperation, quorumParams } from "./operations.js";
import { readKeyResponse } from "./response.js";
import { MAX_TOKENS_PER_REQUEST } from "./session.js";
import { couldWrite, missedDefaultQuorum, toleratesStaleReads } from "./stale-reads.js";

/** @import * as api from "./api.js" */
/** @import { Cluster, Codec } from "./cluster.js" */
/** @import { Operation, Params, Result } from "./internal.js" */
/** @import { SessionTokens } from "./session.js" */

/** @param {string} type */
export function typePath(type) {
  checkName("bucket type", type);
  return type === "default" ? "" : `/types/${escapeName(type)}`;
}

/** Runs operations on the keys of one bucket, with the bucket's quorums and the session's tokens. */
export class RemoteBucket {
  #session;
  #quorums;
  /** Requests do not wait behind the client's other calls. */
  isUrgent = false;
  /** @type {string | undefined} The rule with which the server merges siblings for a read. */
  resolve;

  /**
   * @param {Cluster} cluster
   * @param {SessionTokens | undefined} session
   * @param {string} type
   * @param {string} name
   * @param {api.Quorums} quorums
   */
  constructor(cluster, session, type, name, quorums) {
    checkName("bucket name", name);
    this.cluster = cluster;
    this.type = type;
    this.name = name;
    this.path = `${typePath(type)}/buckets/${escapeName(name)}`;
    this.#session = session;
    this.#quorums = quorums;
  }

  /**
   * Runs one operation, and returns its result or throws its error.
   * @param {Operation} operation
   * @param {api.CallOptions} options
   * @param {Params} [extraParams]
   */
  run(operation, options, extraParams) {
    return this.#runCall(new KeyCall(this, operation), options, extraParams);
  }

  /**
   * Reads a key, if possible with its value as the body of the response.
   * @param {string} key
   * @param {api.CallOptions} options
   */
  read(key, options) {
    const call = new KeyCall(this, getOperation(key));
    call.form = "raw";
    return this.#runCall(call, options);
  }

  /**
   * Reads a key, if necessary from one replica, provided that the values which this read misses would stay as siblings.
   * @param {string} key
   * @param {api.CallOptions} options
   */
  async readForUpdate(key, options) {
    const read = new KeyCall(this, getOperation(key));
    read.form = "raw";
    try {
      return await this.#runCall(read, options);
    } catch (error) {
      const params = this.#params([read, new KeyCall(this, { op: "put", key })], options);
      if (!missedDefaultQuorum(error, params)) throw error;

      const properties = await this.#readProperties(options.signal).catch((cause) => {
        this.cluster.throwIfAborted(options.signal);
        throw Object.assign(error, { cause });
      });
      if (!toleratesStaleReads(properties, params)) throw error;
      if (!couldWrite(read.result, properties, params)) throw error;
    }

    return this.read(key, { ...options, r: 1 });
  }

  /** @param {AbortSignal | undefined} signal */
  async #readProperties(signal) {
    /** @type {Codec<Call>} */
    const codec = {
      toRequest: () => ({ method: "GET", path: `${this.path}/props`, params: {} }),
      async readResults(exchange, _, results) {
        const head = await exchange.send();
        const body = head.status === 200 ? await exchange.readJson() : {};
        results.push({ ...head, props: body.props });
      },
    };

    const { props = {}, warning } = await this.cluster.run(new Call(`read the properties of ${this.name}`), codec, signal);
    this.cluster.warn(warning);
    return props;
  }

  /**
   * Returns the options for the read before a delete or remove. Unless the caller has chosen otherwise, that read needs a
   * majority of the owners, because a value that it misses would survive.
   * @param {api.CallOptions} options
   * @returns {api.CallOptions}
   */
  optionsBeforeRemoval(options) {
    const { r, pr, consistency } = this.#quorumsFor(options);
    const hasChosen = pr !== undefined || consistency === "eventual" || ["1", "one"].includes(String(r));
    return hasChosen ? options : { ...options, pr: "quorum" };
  }

  /**
   * Reads the status and the context of a key. The result may lack the values.
   * @param {string} key
   * @param {api.CallOptions} options
   */
  readContext(key, options) {
    const call = new KeyCall(this, getOperation(key));
    if (!this.cluster.transport.hasPreflights) call.form = "context";
    return this.#runCall(call, options);
  }

  /**
   * @param {KeyCall} call
   * @param {api.CallOptions} options
   * @param {Params} [extraParams]
   * @returns {Promise<Result>}
   */
  async #runCall(call, options, extraParams) {
    const replaced = this.#session ? await this.#attachTokens(call, options.signal) : [];
    const params = Object.assign(this.#params([call], options), extraParams);
    try {
      const result = await this.#send(call, params, options.signal);
      if (!result.needsJson) return result;
      call.restart();
      call.form = "json";
      return await this.#send(call, params, options.signal);
    } finally {
      this.#finish(call, replaced);
    }
  }

  /**
   * Runs calls on distinct keys as one batch, and leaves the results in the calls. It throws only if it has sent no write.
   * @param {KeyCall[]} calls
   * @param {api.CallOptions} options
   */
  async runBatch(calls, options) {
    const replaced = await Promise.all(calls.map((call) => this.#attachTokens(call, options.signal)));
    await this.cluster.runAll(calls, this.#batchCodec(this.#params(calls, options)), options.signal);
    calls.forEach((call, i) => this.#finish(call, replaced[i]));
  }

  /**
   * @param {KeyCall[]} calls
   * @param {api.Quorums} options
   */
  #params(calls, options) {
    const operations = calls.map((call) => call.operation);
    const params = quorumParams(operations, this.#quorumsFor(options));
    if (this.resolve && operations.some(({ op }) => op === "get")) params.resolve = this.resolve;
    return params;
  }

  /**
   * @param {api.CallOptions} options
   * @returns {api.Quorums}
   */
  #quorumsFor(options) {
    // The server prefers r and w to a consistency level, so the bucket's quorums must not accompany the level of a call.
    const defaults = options.consistency ? {} : this.#quorums;
    const overrides = Object.entries(options).filter(([, value]) => value !== undefined);
    return overrides.length > 0 ? { ...defaults, ...Object.fromEntries(overrides) } : defaults;
  }

  /**
   * @param {KeyCall} call
   * @param {Params} params
   * @param {AbortSignal | undefined} signal
   */
  #send(call, params, signal) {
    // A batch has its keys in the body, where a browser leaves them alone.
    const needsBatch = this.cluster.transport.resolvesDots && isDotSegment(call.operation.key);
    return this.cluster.run(call, needsBatch ? this.#batchCodec(params) : this.#singleCodec(params), signal);
  }

  /**
   * Gives the call its session tokens, and returns the stored tokens that the response will replace. Concurrent calls can leave
   * more tokens than a request may have. Reads then combine them, because each response has one token.
   * @param {KeyCall} call
   * @param {AbortSignal | undefined} signal
   */
  async #attachTokens(call, signal) {
    if (!this.#session) return [];
    const stored = this.#session.get(call.keyPath);
    call.tokens = [...stored];
    while (call.tokens.length > MAX_TOKENS_PER_REQUEST) {
      const read = new KeyCall(this, { op: "get", key: call.operation.key });
      read.tokens = call.tokens.splice(0, MAX_TOKENS_PER_REQUEST);
      const { session } = await this.#send(read, { r: 1 }, signal);
      call.tokens.push(String(session));
    }
    return stored;
  }

  /**
   * @param {KeyCall} call
   * @param {string[]} replaced
   */
  #finish({ keyPath, result }, replaced) {
    this.cluster.warn(result.warning);
    // A failure only repeats the request's tokens. Storing them would keep an unsatisfiable token from expiring.
    if (result.session && result.status < 500 && result.status !== 400) this.#session?.replace(keyPath, replaced, result.session);
  }

  /**
   * @param {Params} params
   * @returns {Codec<KeyCall>}
   */
  #singleCodec(params) {
    return {
      isUrgent: this.isUrgent,
      toRequest: ([call], attempt) => {
        // A raw response has the value's metadata in its headers, which may be what a proxy or a browser has rejected.
        if (call.form === "raw" && attempt > 1) call.form = "json";
        return call.toRequest(params, attemptNumber([call], attempt, this.cluster.transport.resends));
      },
      async readResults(exchange, [call], results) {
        const result = await readKeyResponse(exchange, call.form);
        if (!result.needsJson) checkSessionToken(call, result);
        results.push(result);
      },
    };
  }

  /**
   * @param {Params} params
   * @returns {Codec<KeyCall>}
   */
  #batchCodec(params) {
    const { cluster } = this;
    return {
      isUrgent: this.isUrgent,
      toRequest: (calls, attempt) => ({
        method: "POST",
        path: `${this.path}/batch`,
        params,
        headers: {
          "Content-Type": "application/x-ndjson",
          "X-Cartwheel-Attempt": attemptNumber(calls, attempt, cluster.transport.resends),
        },
        body: toUtf8(calls.map((call) => call.toLine()).join("")),
      }),
      async readResults(exchange, calls, results) {
        const { warning, ...head } = await exchange.send();
        cluster.warn(warning);
        if (head.status !== 200) {
          if (isSuccess(head)) throw new Error(`the response with the status ${head.status} has no results`);
          results.push(...calls.map(() => head));
          return;
        }
        const remaining = [...calls];
        for await (const line of exchange.readLines()) {
          const call = remaining.shift();
          const isMalformedLine = line.key === undefined && line.status === 400;
          if (!call || (line.key !== call.operation.key && !isMalformedLine)) {
            throw new Error("the results do not match the operations of the batch");
          }
          checkSessionToken(call, line);
          results.push({ ...line, endpoint: head.endpoint });
        }
      },
    };
  }
}

/**
 * @param {KeyCall} call
 * @param {Result} result
 */
function checkSessionToken(call, result) {
  if (call.tokens && isSuccess(result) && !result.session) {
    throw new Error("the response has no session token; upgrade the node, or check whether a proxy removes X-Cartwheel-Session");
  }
}
