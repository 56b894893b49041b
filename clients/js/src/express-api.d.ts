import session = require("express-session");
import type { Database } from "./api.js";

export interface StoreOptions {
  /** The bucket, in the bucket type `consistent`. The default is `express-sessions`. */
  bucket?: string;
  /** How many milliseconds an unused session is kept if its cookie has no expiry time. The default is one day. */
  ttl?: number;
  /** The top-level fields that a logout removes. Without them, a save cannot restore any loaded field, unless passport has a user. */
  loginFields?: readonly string[];
  /**
   * If true, a field that another request has removed stays removed. A save discards its change to such a field, or to a session that
   * has ended, and reports no error. The default is false. This option cannot be combined with `loginFields`.
   */
  removalWins?: boolean;
}

/** A store for express-session. Its errors have no `status`, and have the client's error as their `cause`. */
export class CartwheelStore extends session.Store {
  constructor(client: Database, options?: StoreOptions);
  get(id: string, callback: (error: Error | null, data?: session.SessionData | null) => void): void;
  /**
   * Stores the fields that have changed since `data` was loaded or saved, and fails if that could undo a logout, unless
   * `removalWins` is set. An object that the store has not seen before creates or replaces the session.
   */
  set(id: string, data: session.SessionData, callback?: (error: Error | null) => void): void;
  /** Stores only the cookie and its expiry time, unless the session has ended. */
  touch(id: string, data: session.SessionData, callback?: (error: Error | null) => void): void;
  destroy(id: string, callback?: (error: Error | null) => void): void;
  all(callback: (error: Error | null, sessions?: session.SessionData[]) => void): void;
  length(callback: (error: Error | null, length?: number) => void): void;
  clear(callback?: (error: Error | null) => void): void;
}
