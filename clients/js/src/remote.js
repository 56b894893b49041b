import { checkName } from "./arguments.js";
import { isSuccess } from "./call.js";
import { escapeName, isDotSegment, toUtf8 } from "./encoding.js";
import { KeyCall, addsSibling, attemptNumber, getOperation, identifyWrites, quorumParams, replacesCurrent } from "./operations.js";
import { readProperties } from "./properties.js";
import { readKeyResponse } from "./response.js";
import { MAX_TOKENS_PER_REQUEST } from "./session.js";

/** @import * as api from "./api.js" */
/** @import { Cluster, Codec } from "./cluster.js" */
/** @import { Operation, Params, Result } from "./internal.js" */
/** @import { SessionTokens } from "./session.js" */

const CONTEXT_READ = { r: 1, pr: 0 };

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
  /** The caller merges siblings. */
  hasMerge = false;
  /** The caller has named the bucket type. */
  hasChosenType = true;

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

  get hasSession() {
    return this.#session !== undefined;
  }

  /**
   * Returns the rule for the parameter "resolve". A merge function must see the siblings that a bucket property would hide, but
   * a consistent type rejects the parameter.
   * @param {AbortSignal | undefined} signal
   */
  async readRule(signal) {
    if (this.resolve || !this.hasMerge) return this.resolve;
    return (await this.isConsistent(signal)) ? undefined : "siblings";
  }

  /** @param {AbortSignal | undefined} signal */
  async isConsistent(signal) {
    const known = this.cluster.consistentTypes;
    if (!known.has(this.type)) {
      const { consistent } = await readProperties(this, signal);
      known.set(this.type, consistent === true);
    }
    return known.get(this.type);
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
   * @param {string | undefined} resolve
   */
  read(key, options, resolve) {
    const call = new KeyCall(this, getOperation(key));
    call.form = "raw";
    return this.#runCall(call, options, { resolve });
  }

  /**
   * Returns the options for the read before a remove. Unless the caller has chosen otherwise, that read needs a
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
   * @param {KeyCall} call
   * @param {api.CallOptions} options
   * @param {Params} [extraParams]
   * @returns {Promise<Result>}
   */
  async #runCall(call, options, extraParams) {
    const replaced = this.#session ? await this.#attachTokens(call, options.signal) : [];
    const params = Object.assign(this.#params([call], options), extraParams);
    identifyWrites([call], this.cluster.transport.resends);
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
    const { signal } = options;
    const replaced = this.#session ? await Promise.all(calls.map((call) => this.#attachTokens(call, signal))) : [];
    const params = this.#params(calls, options);
    if (calls.some(({ isWrite }) => !isWrite)) params.resolve = await this.readRule(signal);

    identifyWrites(calls, this.cluster.transport.resends);
    await this.cluster.runAll(calls, this.#batchCodec(params), signal);
    calls.forEach((call, i) => this.#finish(call, replaced[i] ?? []));
    await this.#readContextsForRepeats(calls, signal);
  }

  /**
   * Gives a context to each put or delete that has none and whose outcome is unknown. Without a context, a repeat of the call
   * could replace the writes that have followed it. If the only attempt to read fails, a put gets the empty context.
   * @param {KeyCall[]} calls
   * @param {AbortSignal | undefined} signal
   */
  async #readContextsForRepeats(calls, signal) {
    const writes = calls.filter((call) => call.hasUnknownOutcome && replacesCurrent(call.operation));
    if (writes.length === 0) return;

    // A consistent type rejects these quorums, which is right, because its keys would treat a context as a condition.
    const reads = writes.map(({ operation }) => new KeyCall(this, getOperation(operation.key)));
    reads[0].form = "context";
    const codec = reads.length === 1 ? this.#codecFor(reads[0], CONTEXT_READ) : this.#batchCodec(CONTEXT_READ);
    if (!signal?.aborted) await this.cluster.runAll(reads, { ...codec, retries: 0 }, signal);

    for (const [i, write] of writes.entries()) {
      const { result } = reads[i];
      const fallback = write.operation.op === "put" ? "" : undefined;
      write.context = isSuccess(result) && result.context ? result.context : fallback;
    }
  }

  /**
   * @param {KeyCall[]} calls
   * @param {api.Quorums} options
   */
  #params(calls, options) {
    const operations = calls.map((call) => call.operation);
    return quorumParams(operations, this.#quorumsFor(options));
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
  async #send(call, params, signal) {
    await this.cluster.runAll([call], this.#codecFor(call, params), signal);
    if (call.hasUnknownOutcome) await this.#readContextsForRepeats([call], signal);
    return this.cluster.resultOf(call, signal);
  }

  /**
   * @param {KeyCall} call
   * @param {Params} params
   */
  #codecFor({ operation }, params) {
    // A batch has its keys in the body, where a browser leaves them alone.
    const needsBatch = this.cluster.transport.resolvesDots && isDotSegment(operation.key);
    return needsBatch ? this.#batchCodec(params) : this.#singleCodec(params);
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
  #finish(call, replaced) {
    const { result } = call;
    this.cluster.warn(result.warning);
    // A failure only repeats the request's tokens. Storing them would keep an unsatisfiable token from expiring.
    if (result.session && result.status < 500 && result.status !== 400) this.#session?.replace(call.keyPath, replaced, result.session);
  }

  /**
   * @param {Params} params
   * @returns {Codec<KeyCall>}
   */
  #singleCodec(params) {
    const { transport } = this.cluster;
    return {
      isUrgent: this.isUrgent,
      toRequest: ([call], attempt) => {
        // A raw response has the value's metadata in its headers, which may be what a proxy or a browser has rejected.
        if (call.form === "raw" && attempt > 1) call.form = "json";
        return call.toRequest(params, attemptNumber([call], attempt, transport.resends));
      },
      async readResults(exchange, [call], results) {
        const result = await readKeyResponse(exchange, call, transport);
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
        path: `${addsSibling(calls[0].operation) ? "" : "/v1"}${this.path}/batch`,
        params: { ...params, inline_json: false },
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
        for await (const line of exchange.readLines()) {
          const call = calls.at(results.length);
          const isMalformedLine = line.key === undefined && line.status === 400;
          if (!call || (line.key !== call.operation.key && !isMalformedLine)) {
            throw new Error("the results do not match the operations of the batch");
          }
          checkSessionToken(call, line);
          line.endpoint = head.endpoint;
          results.push(line);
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
