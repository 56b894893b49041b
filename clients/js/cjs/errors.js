// Code generated from src/errors.js by "npm run generate". DO NOT EDIT.
"use strict";
class CartwheelError extends Error {
  name = "CartwheelError";
  constructor(message, { httpStatus, code, cause } = {}) {
    super(message, cause === undefined ? undefined : { cause });
    this.httpStatus = httpStatus; // Express would send a field named "status" to the visitor.
    this.code = code;
  }
}
class UnknownOutcomeError extends CartwheelError {
  name = "UnknownOutcomeError";
  constructor(message, details) {
    super(message, details);
    this.requestId = details.requestId;
    this.context = details.context;
  }
}
class ConditionError extends CartwheelError {
  name = "ConditionError";
  constructor(message, details) {
    super(message, details);
    this.version = details.version;
  }
}
class BatchError extends CartwheelError {
  name = "BatchError";
  constructor(message, details) {
    super(message, details);
    this.results = details.results;
  }
}
class PartialResultError extends CartwheelError {
  name = "PartialResultError";
  constructor(message, details) {
    super(message, details);
    this.gaps = details.gaps;
    this.page = details.page;
    this.count = details.count;
  }
}
class UnavailableError extends CartwheelError {
  name = "UnavailableError";
}
class SiblingsError extends CartwheelError {
  name = "SiblingsError";
}
class RequestError extends CartwheelError {
  name = "RequestError";
}
class AuthError extends CartwheelError {
  name = "AuthError";
}
class FeedGoneError extends CartwheelError {
  name = "FeedGoneError";
}
class LockedError extends CartwheelError {
  name = "LockedError";
}
class LeaseLostError extends CartwheelError {
  name = "LeaseLostError";
}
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
    value(candidate) {
      return this === errorClass ? brand in Object(candidate) : Function.prototype[Symbol.hasInstance].call(this, candidate);
    },
  });
}
module.exports = { CartwheelError, UnknownOutcomeError, ConditionError, BatchError, PartialResultError, UnavailableError, SiblingsError, RequestError, AuthError, FeedGoneError, LockedError, LeaseLostError };
