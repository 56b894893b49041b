// Code generated from src/arguments.js by "npm run generate". DO NOT EDIT.
"use strict";
const QUORUM_OPTIONS = ["r", "pr", "w", "pw", "dw", "sloppyQuorum", "consistency"];
const CALL_OPTIONS = [...QUORUM_OPTIONS, "signal"];
const WRITE_OPTIONS = ["context", "requestId"];
const DELETE_OPTIONS = [...WRITE_OPTIONS, "ifVersion"];
const PUT_OPTIONS = [...DELETE_OPTIONS, "ifAbsent", "ttl", "contentType", "meta"];
function checkOptions(options, known) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw new TypeError(`Expected an object with any of the options ${known.join(", ")}.`);
  }
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown) throw new TypeError(`There is no option "${unknown}". The options are ${known.join(", ")}.`);
}
function checkName(role, name) {
  if (typeof name !== "string" || name === "") throw new TypeError(`The ${role} must be a string that is not empty.`);
}
function checkNumber(option, value, min, max = Infinity) {
  if (typeof value === "number" && value >= min && value <= max) return;
  const range = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
  throw new TypeError(`The option "${option}" must be a number ${range}, but is ${value}.`);
}
function checkInteger(role, value) {
  if (typeof value !== "bigint" && !Number.isSafeInteger(value)) {
    throw new TypeError(`The ${role} must be a bigint or an integer below 2^53, but is ${value}.`);
  }
}
module.exports = { QUORUM_OPTIONS, CALL_OPTIONS, WRITE_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, checkOptions, checkName, checkNumber, checkInteger };
