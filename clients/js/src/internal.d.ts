// The types that the modules share. Fields in snake case are those of the HTTP API.

import type { Gap } from "./api.js";
import type { Scope } from "./timing.js";

export type Params = Record<string, string | number | boolean | undefined>;

export interface Request {
  method: string;
  /** The percent-encoded path. */
  path: string;
  params: Params;
  headers?: Params;
  body?: Uint8Array<ArrayBuffer>;
  /** The response stays open, so the request has no time limit on the server. */
  isFeed?: boolean;
  /** Requests of one kind have comparable latencies. Only a request about one key has a kind and a bucket path. */
  kind?: string;
  bucketPath?: string;
  /** The write may have a speculative retry if its bucket allows that. */
  isRepeatableWrite?: boolean;
  isPut?: boolean;
}

export interface WireRequest {
  method: string;
  /** The path and the query. */
  target: string;
  headers: Record<string, string>;
  body?: Uint8Array<ArrayBuffer>;
  /** The transport ends the request when the scope is aborted. */
  scope: Scope;
  /** The request must not keep the process alive. */
  isBackground?: boolean;
  /** The transport calls this function as soon as the request may reach a server. */
  onSent(): void;
}

export interface WireResponse {
  status: number;
  header(lowerCaseName: string): string | undefined;
  /** Returns the names in lower case. */
  headerNames(): Iterable<string>;
  read(): Promise<{ done?: boolean; value?: Uint8Array }>;
  /** Reads the whole body, which is cheaper than a series of reads. The callback must not throw. */
  consume(onChunk: (chunk: Uint8Array) => void): Promise<void>;
}

export interface Transport {
  /** The transport may send a request twice without reporting it. */
  resends: boolean;
  /** The transport treats the path segments "." and ".." as relative, even if they are percent-encoded. */
  resolvesDots: boolean;
  /** The transport undoes the Content-Encoding of a response. */
  decompresses: boolean;
  send(endpoint: URL, request: WireRequest): Promise<WireResponse>;
  closeIdle?(endpoint: URL): void;
  close?(): void;
}

export interface Metadata {
  content_type?: string;
  content_encoding?: string;
  expires?: string;
  meta?: Record<string, string>;
  /** The terms of each index header, which may be joined as in that header. */
  indexes?: Record<string, string[]>;
  link?: string;
}

/** A read or write of one key. It can be sent as a request of its own, or as a line of a batch. */
export interface Operation extends Metadata {
  op: "get" | "put" | "delete" | "update";
  key: string;
  body?: Uint8Array<ArrayBuffer>;
  update?: unknown;
  context?: string;
  request_id?: string;
  if_match?: string;
  if_none_match?: string;
  /** The client has just generated the request id, so no earlier call can have sent it. */
  hasNewId?: boolean;
  /** The segment of the path before the key. The default is "keys", and "counters" has Riak's counters. */
  route?: Route;
}

export type Route = "keys" | "datatypes" | "counters";

/** A read asks for the value as the body, for a JSON document that can describe every key, or only for the context. */
export type ReadForm = "raw" | "json" | "context";

export interface StoredValue extends Metadata {
  type?: string;
  value?: unknown;
  json?: unknown;
  base64?: string;
  last_modified?: string;
  /** The value, if it came as the body of a response. */
  bytes?: Uint8Array;
}

/** The result of one attempt, from a response or from one line of a response. */
export interface Result extends StoredValue {
  /** The status is 0 if no usable response arrived. */
  status: number;
  error?: string;
  code?: string;
  key?: string;
  term?: string;
  context?: string;
  version?: string;
  receipt?: string;
  outcome?: string;
  session?: string;
  warning?: string;
  refresh_at?: string;
  siblings?: StoredValue[];

  endpoint?: string;
  cause?: unknown;
  /** A raw read has found a key that only the JSON form can describe, such as a data type. */
  needsJson?: boolean;
  neverSent?: boolean;
  retryAfter?: number;
  document?: Document;
}

/** The response to a request that is not about one key. */
export interface Document {
  props?: Record<string, unknown>;
  indexes?: Record<string, { state: string; inherited?: boolean; also_own?: boolean }>;
  count?: number;
  buckets?: string[];
  keys?: string[];
  objects?: Result[];
  continuation?: string;
  gaps?: Gap[];
  /** A warning of the PreviousRelease that was too late for the header. */
  warning?: string;
}

export interface FeedLine extends Result {
  cursor?: string;
  caught_up?: boolean;
  waiting?: string;
}
