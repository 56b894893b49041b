// The error classes, which api.d.ts documents.

/** @import * as api from "./api.js" */
/** @typedef {ErrorOptions & {httpStatus?: number, code?: string}} Details */

/** @implements {api.CartwheelError} */
export class CartwheelError extends Error {
  name = "CartwheelError";

  /**
   * @param {string} message
   * @param {Details} [details]
   */
  constructor(message, { httpStatus, code, cause } = {}) {
    super(message, cause === undefined ? undefined : { cause });
    this.httpStatus = httpStatus; // Express would send a field named "status" to the visitor.
    this.code = code;
  }
}

/** @implements {api.UnknownOutcomeError} */
export class UnknownOutcomeError extends CartwheelError {
  name = "UnknownOutcomeError";

  /**
   * @param {string} message
   * @param {Details & {requestId: string | undefined, context?: string}} details
   */
  constructor(message, details) {
    super(message, details);
    this.requestId = details.requestId;
    this.context = details.context;
  }
}

/** @implements {api.ConditionError} */
export class ConditionError extends CartwheelError {
  name = "ConditionError";

  /**
   * @param {string} message
   * @param {Details & {version: bigint | undefined}} details
   */
  constructor(message, details) {
    super(message, details);
    this.version = details.version;
  }
}

/** @implements {api.BatchError} */
export class BatchError extends CartwheelError {
  name = "BatchError";

  /**
   * @param {string} message
   * @param {Details & {results: api.BatchError["results"]}} details
   */
  constructor(message, details) {
    super(message, details);
    this.results = details.results;
  }
}

/** @implements {api.PartialResultError} */
export class PartialResultError extends CartwheelError {
  name = "PartialResultError";

  /**
   * @param {string} message
   * @param {Details & {gaps: api.Gap[], page?: api.Page<unknown>, count?: number}} details
   */
  constructor(message, details) {
    super(message, details);
    this.gaps = details.gaps;
    this.page = details.page;
    this.count = details.count;
  }
}

export class UnavailableError extends CartwheelError {
  name = "UnavailableError";
}

export class SiblingsError extends CartwheelError {
  name = "SiblingsError";
}

export class RequestError extends CartwheelError {
  name = "RequestError";
}

export class AuthError extends CartwheelError {
  name = "AuthError";
}

export class FeedGoneError extends CartwheelError {
  name = "FeedGoneError";
}

export class LockedError extends CartwheelError {
  name = "LockedError";
}

export class LeaseLostError extends CartwheelError {
  name = "LeaseLostError";
}

// A program that uses both import and require has two copies of each class. A shared symbol makes instanceof accept both.
for (const [name, errorClass] of Object.entries({
  AuthError,
  BatchError,
  CartwheelError,
  ConditionError,
  FeedGoneError,
  LeaseLostError,
  LockedError,
  PartialResultError,
  RequestError,
  SiblingsError,
  UnavailableError,
  UnknownOutcomeError,
})) {
  const brand = Symbol.for(`cartwheel-client.${name}`);
  Object.defineProperty(errorClass.prototype, brand, { value: true });
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    /** @param {unknown} candidate An application's subclass inherits this method, and keeps the ordinary rule. */
    value(candidate) {
      return this === errorClass ? brand in Object(candidate) : Function.prototype[Symbol.hasInstance].call(this, candidate);
    },
  });
}
