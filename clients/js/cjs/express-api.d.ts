// Code generated from src/express-api.d.ts by "npm run generate". DO NOT EDIT.
import session = require("express-session");
import type { Database } from "./api.js";

export interface StoreOptions {
  /** The bucket, in the bucket type `consistent`. The default is `express-sessions`. */
  bucket?: string;
  /** How many milliseconds an unused session is kept if its cookie has no expiry time. The default is one day. */
  ttl?: number;
}

/** A store for express-session. Its errors have the client's error as their `cause`. */
export class CartwheelStore extends session.Store {
  constructor(client: Database, options?: StoreOptions);
  get(id: string, callback: (error: Error | null, data?: session.SessionData | null) => void): void;
  /**
   * Stores the fields that have changed since `data` was loaded or saved, or fails and stores nothing if that would restore a field
   * that another request has removed. An object that the store has not seen before creates or replaces the session.
   */
  set(id: string, data: session.SessionData, callback?: (error: Error | null) => void): void;
  /** Stores only the cookie and its expiry time, unless the session has ended. */
  touch(id: string, data: session.SessionData, callback?: (error: Error | null) => void): void;
  destroy(id: string, callback?: (error: Error | null) => void): void;
  all(callback: (error: Error | null, sessions?: session.SessionData[]) => void): void;
  length(callback: (error: Error | null, length?: number) => void): void;
  clear(callback?: (error: Error | null) => void): void;
}
