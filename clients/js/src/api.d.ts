// The public API, which the JavaScript source is checked against. All durations are in milliseconds.

/** Creates a client, which connects when it is first used. One client is enough for a whole program. */
export function createClient(options?: ClientOptions): Client;

export interface ClientOptions {
  /** The URLs of the nodes. List several, so that the client can fail over. The default is `http://127.0.0.1:8098`. */
  endpoints?: string | readonly string[] | undefined;
  /** The bearer token, if the cluster requires one. */
  token?: string | undefined;
  /** A token needs `https` or loopback endpoints, unless this option is `true`. Set it only if the network itself is encrypted. */
  allowInsecureToken?: boolean | undefined;
  /** The trusted CA and the client's certificate, in PEM format. Only Node.js supports this option. */
  tls?: { ca?: Pem; cert?: Pem; key?: Pem } | undefined;
  /**
   * Limits each attempt, with up to 2 seconds of grace. Only the default of 10 seconds lets a steady download take longer, and
   * gives the put of a value above 1 MiB a minute.
   */
  timeout?: number | undefined;
  /** How often a failed request is sent again. The default is 3. */
  retries?: number | undefined;
  /** Receives the server's warnings, and failures that do not fail a call. The default prints them with `console.warn`. */
  onWarning?: (message: string) => void;
}

export type Pem = string | Uint8Array | readonly (string | Uint8Array)[];

export interface Database {
  /** Returns a bucket whose values have the type `T`. The client does not check that type at run time. */
  bucket<T = unknown>(name: string, options?: BucketOptions<T>): Bucket<T>;
  /** Lists the buckets that contain a key. */
  buckets(options?: ListOptions & { type?: string }): Listing<string>;
  /** Riak's counters need `type: "default"`. Without a type, a read that finds only such a counter throws a `RequestError`. */
  counter(bucket: string, key: string, options?: TypeOptions): Counter;
  set(bucket: string, key: string, options?: TypeOptions): StringSet;
  map(bucket: string, key: string, options?: TypeOptions): FieldMap;
  /** Holds a lock while `work` runs, and returns its result. Throws a `LeaseLostError` if the lease ended before `work` did. */
  lock<R>(bucket: string, key: string, work: (lease: Lease) => R | Promise<R>, options?: LockOptions): Promise<R>;
  /** Acquires a lock, which is renewed until the caller releases it. */
  acquire(bucket: string, key: string, options?: LockOptions): Promise<Lease>;
}

export interface Client extends Database {
  /** Starts a session, or continues an exported one. */
  session(exported?: string): Session;
  /** Closes the connections, and ends all requests, feeds and leases. Idle connections do not keep Node.js running. */
  close(): void;
}

/** A session reads its own writes, at any quorum. It remembers 10,000 keys, each for 5 minutes. */
export interface Session extends Database {
  /** Returns the session as text for a cookie. The text reveals the names of the keys. */
  export(): string;
}

/** An integer is a `bigint` only if a `number` could round it. */
export type Integer = number | bigint;
export type Quorum = number | "one" | "quorum" | "all" | "local_quorum" | "each_quorum" | (string & {});

/** The client passes these values to the server unchanged. */
export interface Quorums {
  r?: Quorum | undefined;
  pr?: Quorum | undefined;
  w?: Quorum | undefined;
  pw?: Quorum | undefined;
  dw?: Quorum | undefined;
  sloppyQuorum?: boolean | undefined;
  consistency?: "eventual" | "quorum" | "linearizable" | (string & {}) | undefined;
}

export interface TypeOptions extends Quorums {
  /** The bucket type. The default is `default` for a bucket, and the built-in type for a counter, set or map. */
  type?: string | undefined;
}

export interface BucketOptions<T> extends TypeOptions {
  /** Combines the values of concurrent writes, instead of the bucket property `resolve`. The result must not depend on their order. */
  merge?: (siblings: T[]) => T;
  /**
   * The rule with which the server merges siblings for reads, lists and feeds. `lww` returns the latest value. The default is the
   * bucket property `resolve`.
   */
  resolve?: "lww" | "union" | "max" | "json_merge" | "siblings" | (string & {}) | undefined;
}

export interface Abortable {
  /** Ends the call with the signal's reason, or with an `UnknownOutcomeError` if a write may have been sent. */
  signal?: AbortSignal | undefined;
}

export interface CallOptions extends Quorums, Abortable {}

export interface WriteOptions {
  /**
   * The context of an earlier read. The write replaces or removes only what that read returned. With `""`, a put adds a
   * sibling if the bucket keeps siblings, and a delete throws a `TypeError`.
   */
  context?: string | undefined;
  /**
   * Identifies the write, so that a repeated call is applied once. Pass `UnknownOutcomeError.requestId`, or name the event,
   * as in `order-17`. A batch accepts only a UUID or 32 hexadecimal digits.
   */
  requestId?: string | undefined;
}

export interface Expiry {
  /**
   * The lifetime of the value, the time at which it expires, or "never". Without this option, `update` and an operation on a
   * counter, set or map keep the expiry time, and a put does not.
   */
  ttl?: number | Date | "never" | undefined;
}

export interface DeleteOptions extends WriteOptions {
  /** The version that the key must have, where `0n` means that the key has no value. This condition needs a consistent bucket type. */
  ifVersion?: bigint;
}

export interface PutOptions extends DeleteOptions, Expiry {
  /** The key must have no value. This condition needs a consistent bucket type. */
  ifAbsent?: boolean | undefined;
  contentType?: string | undefined;
  /** Your own metadata. Its names are stored in lower case. */
  meta?: Record<string, string> | undefined;
}

export interface CountOptions extends Abortable {
  prefix?: string | undefined;
  /** If the result could miss writes, the call still reads what it can, and then throws a `PartialResultError`. */
  partial?: boolean | undefined;
}

export interface ListOptions extends CountOptions {
  /** The list begins at or after this name. */
  start?: string | undefined;
  /** The most results of the whole iteration, or of each call of `page`. */
  limit?: number | undefined;
}

/** The sorted results of a list or query. An iteration reads as many pages as it needs. */
export interface Listing<T> extends AsyncGenerator<T, void> {
  /** Sends one request for at most `limit` results, or 1,000 by default. Without a continuation, it returns the first page. */
  page(continuation?: string | null): Promise<Page<T>>;
}

export interface Page<T> {
  /** A page can be short or empty although more results follow. */
  items: T[];
  /** Text for the next call of `page`, which is safe in a URL. It is `undefined` on the last page. */
  continuation: string | undefined;
}

export type Term = string | number | bigint;
/** One term, or a range that includes both bounds. */
export type Match = Term | { from: Term; to: Term };

export interface QueryOptions extends Abortable {
  /** The most results of the whole iteration, or of each call of `page`. */
  limit?: number | undefined;
  /** If some partitions cannot be read, the query yields the remaining results and then throws a `PartialResultError`. */
  partial?: boolean | undefined;
  /** An index of headers without entries yields nothing instead of throwing. */
  allowEmpty?: boolean | undefined;
}

export interface WatchOptions extends Abortable {
  /** `now`, which is the default, `all` to start with every key, or the `position` of a cursor. */
  since?: "now" | "all" | (string & {}) | undefined;
  prefix?: string | undefined;
  /** Turns the feed on if it is off, which needs the admin role. */
  enable?: boolean | undefined;
  /** With `false`, the iteration ends when the feed has caught up. */
  follow?: boolean | undefined;
}

export interface Bucket<T> {
  /** Returns the value, or `undefined` if the key has none. */
  get(key: string, options?: CallOptions): Promise<T | undefined>;
  /** Returns the value with its context, version, metadata and expiry time. */
  fetch(key: string, options?: CallOptions): Promise<Entry<T>>;
  /** Replaces the value and all of its attributes. */
  put(key: string, value: T, options?: PutOptions & CallOptions): Promise<{ version: bigint | undefined }>;
  /** Deletes the key. Returns `false` if the key was found to have no value. */
  delete(key: string, options?: DeleteOptions & CallOptions): Promise<boolean>;
  /**
   * Reads the key, and writes and returns the result of `change`. The value keeps its expiry time, metadata and index terms, and
   * its content type if that type fits the new value.
   *
   * In a consistent bucket type, the update is atomic, and starts again up to 100 times if another client was faster. Elsewhere,
   * concurrent updates become siblings, so the bucket must keep siblings, and needs `merge`, or `resolve` with `union` or `max`.
   * Otherwise the update throws a `RequestError` before it calls `change`.
   */
  update(key: string, change: (current: T | undefined) => T | Promise<T>, options?: CallOptions & Expiry): Promise<T>;
  keys(options?: ListOptions): Listing<string>;
  entries(options?: ListOptions): Listing<Entry<T>>;
  /** Counts the keys. */
  count(options?: CountOptions): Promise<number>;
  /** Queries a secondary index, such as `email_bin`. A key comes once for each matching term. */
  query(index: string, match: Match, options?: QueryOptions): Listing<Entry<T>>;
  /** Works like `query`, but downloads no values. */
  queryKeys(index: string, match: Match, options?: QueryOptions): Listing<string>;
  /** Indexes the fields of JSON values that one or more JSON Pointers select, and waits until the index is ready. */
  declareIndex(name: string, pointers: string | readonly string[], options?: Abortable): Promise<void>;
  /** Removes an index. Throws a `RequestError` if the bucket does not declare the index, or inherits it from its type. */
  dropIndex(name: string, options?: Abortable): Promise<void>;
  /** Returns the bucket's properties, with the names and units of the HTTP API. */
  properties(options?: Abortable): Promise<Record<string, unknown>>;
  /** Changes the given properties, such as `{ n_val: 5, ttl: "30m" }`. After an `UnknownOutcomeError`, repeat the call. */
  setProperties(properties: Record<string, unknown>, options?: Abortable): Promise<void>;
  batch(): Batch<T>;
  /** Follows the change feed, which starts when the iteration does. After a failure, the feed resumes at another node. */
  watch(options?: WatchOptions): AsyncGenerator<Entry<T> | Cursor, void>;
}

/** The state of a key. */
export interface Entry<T> {
  readonly kind: "entry";
  readonly key: string;
  readonly exists: boolean;
  /** The only value or the merged siblings. Throws a `SiblingsError` if the siblings differ and the bucket has no `merge`. */
  readonly value: T | undefined;
  /** All siblings, or none if the key has no value. Identical siblings may count as one unless the bucket has `merge`. */
  readonly values: T[];
  /** A missing key has a context too, unless it is a counter, set or map. */
  readonly context: string;
  /** The metadata of the value, or of its newest sibling. */
  readonly meta: Record<string, string>;
  /** Only keys of a consistent bucket type have a version. */
  readonly version: bigint | undefined;
  /** When the value, or the last of its siblings, expires. The change feed has no event at that time. */
  readonly expires: Date | undefined;
  /** When the expiry of a sibling can change the value, also without an event. A cache must read the key again at that time. */
  readonly refreshAt: Date | undefined;
  /** The term that an index query matched. */
  readonly term: string | undefined;
}

export interface Cursor {
  readonly kind: "cursor";
  /** Pass this text as `since` to continue after all earlier events. */
  readonly position: string;
  /** All changes from before the connection have come. This flag is set again after a failover. */
  readonly caughtUp: boolean;
  /** Why the feed is blocked, if it is. */
  readonly waiting: string | undefined;
}

/** Collects operations on one bucket. A batch is not a transaction, but the operations on each key run in order. */
export interface Batch<T> {
  get(key: string): Batch<T>;
  put(key: string, value: T, options?: PutOptions): Batch<T>;
  delete(key: string, options?: DeleteOptions): Batch<T>;
  /** Like `apply`, this method needs a bucket that was opened with a type, such as `counters`. */
  increment(key: string, amount?: Integer, options?: WriteOptions & Expiry): Batch<T>;
  /** Adds an operation on a data type, in the JSON form of the HTTP API, such as `{ add: "tea" }`. */
  apply(key: string, operation: object, options?: WriteOptions & Expiry): Batch<T>;
  /**
   * Runs the operations and empties the batch. Returns an entry for each get, and `undefined` for each write. If any operation
   * fails, `exec` throws a `BatchError` that has all results.
   */
  exec(options?: CallOptions): Promise<(Entry<T> | undefined)[]>;
}

export interface OperationOptions extends CallOptions, WriteOptions, Expiry {}

export interface DataType<T> {
  /** Returns the value, which is zero or empty if the key does not exist. */
  get(options?: CallOptions): Promise<T>;
  fetch(options?: CallOptions): Promise<Entry<T>>;
  delete(options?: CallOptions & WriteOptions): Promise<boolean>;
}

export interface Counter extends DataType<Integer> {
  /**
   * Adds an amount, which is 1 by default and may be negative, and returns the new value. The result is `undefined` if the amount
   * was added but the node cannot tell the total, for example because the counter has just expired.
   */
  increment(amount?: Integer, options?: OperationOptions): Promise<Integer | undefined>;
}

export interface StringSet extends DataType<string[]> {
  add(elements: string | Iterable<string>, options?: OperationOptions): Promise<void>;
  /** Removes the elements that exist. Without a context, `remove` reads the set first. */
  remove(elements: string | Iterable<string>, options?: OperationOptions): Promise<void>;
}

export interface FieldMap extends DataType<Fields> {
  /** Applies all changes or none. Without a context, removing an element that does not exist throws a `ConditionError`. */
  update(changes: FieldChanges, options?: OperationOptions): Promise<void>;
  /** Removes the fields that exist. Without a context, `remove` reads the map first. */
  remove(fields: string | Iterable<string>, options?: OperationOptions): Promise<void>;
}

export interface Fields {
  [name: `${string}_counter`]: Integer | undefined;
  [name: `${string}_register`]: string | undefined;
  [name: `${string}_flag`]: boolean | undefined;
  [name: `${string}_set`]: string[] | undefined;
  [name: `${string}_map`]: Fields | undefined;
}

export interface FieldChanges {
  /** The amount to add. */
  [name: `${string}_counter`]: Integer;
  [name: `${string}_register`]: string;
  [name: `${string}_flag`]: boolean;
  [name: `${string}_set`]: { add?: string | Iterable<string>; remove?: string | Iterable<string> };
  [name: `${string}_map`]: FieldChanges;
}

export interface LockOptions {
  /** A consistent bucket type. The default is `consistent`. */
  type?: string | undefined;
  /** How long the lock outlives a holder that has crashed. The default is 30 seconds, and the minimum is 100 ms. */
  ttl?: number | undefined;
  /** How long to wait for another holder before a `LockedError` is thrown. By default, there is no limit. */
  wait?: number | undefined;
  /** Aborts the acquisition, but not the lease. */
  signal?: AbortSignal | undefined;
}

export interface Lease {
  /** The fencing token. Every later holder of the lock has a higher token. */
  readonly token: bigint;
  readonly held: boolean;
  /** Is aborted when the lease is lost or released. */
  readonly signal: AbortSignal;
  /** Ends the lease and deletes the lock. Throws a `LeaseLostError` if the lease had been lost. */
  release(options?: Abortable): Promise<void>;
}

/** The base class of all errors, except that an invalid argument causes a `TypeError`. */
export class CartwheelError extends Error {
  /** The HTTP status of the response that caused the error, if there was one. */
  readonly httpStatus: number | undefined;
  /** The cause that the node has named, such as `"unknown_type"`. */
  readonly code: string | undefined;
}
/** A read failed, or no attempt of this call's write was applied. Try again later. */
export class UnavailableError extends CartwheelError {}
/** The write may have been applied, or may be applied later. */
export class UnknownOutcomeError extends CartwheelError {
  /** Pass this id to the repeated call. If a write of a key has no id, repeating is not safe, so read the key and decide. */
  readonly requestId: string | undefined;
  /** Pass this context too. A newly read context could make the repeated call replace later writes. */
  readonly context: string | undefined;
}
/** A condition was false, so nothing was written. */
export class ConditionError extends CartwheelError {
  /** The version that the key had, if it had one. */
  readonly version: bigint | undefined;
}
/** The key has concurrent values, and the bucket has no `merge`. */
export class SiblingsError extends CartwheelError {}
/** The server rejected the request. */
export class RequestError extends CartwheelError {}
/** The token is missing, is invalid, or does not permit the request. */
export class AuthError extends CartwheelError {}
/** Changes may be missing. Discard your copy, and watch again with `since: "all"`. */
export class FeedGoneError extends CartwheelError {}
/** Another client holds the lock, or has waited longer for it. */
export class LockedError extends CartwheelError {}
/** The lease ended early, so another client may have held the lock. */
export class LeaseLostError extends CartwheelError {}
/** Some operations of a batch failed. */
export class BatchError extends CartwheelError {
  /** The result or the error of each operation. */
  readonly results: (Entry<unknown> | CartwheelError | undefined)[];
}
/** A list, count or query with `partial` has yielded its results, which may be incomplete or outdated. */
export class PartialResultError extends CartwheelError {
  readonly gaps: Gap[];
  /** The results, if the error comes from `page`. */
  readonly page: Page<unknown> | undefined;
  /** The number of keys that could be read, if the error comes from `count`. */
  readonly count: number | undefined;
}

export interface Gap {
  /** It is -1 if a node of 0.14.0 does not say which partitions are affected. */
  partition: number;
  reason: string;
}
