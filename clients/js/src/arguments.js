// Checks of the caller's arguments. Without them, a misspelt condition would turn into an unconditional write.

export const QUORUM_OPTIONS = ["r", "pr", "w", "pw", "dw", "sloppyQuorum", "consistency"];
export const CALL_OPTIONS = [...QUORUM_OPTIONS, "signal"];
export const WRITE_OPTIONS = ["context", "requestId"];
export const DELETE_OPTIONS = [...WRITE_OPTIONS, "ifVersion"];
export const PUT_OPTIONS = [...DELETE_OPTIONS, "ifAbsent", "ttl", "contentType", "meta"];

/**
 * @param {unknown} options
 * @param {string[]} known
 */
export function checkOptions(options, known) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw new TypeError(`Expected an object with any of the options ${known.join(", ")}.`);
  }
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown) throw new TypeError(`There is no option "${unknown}". The options are ${known.join(", ")}.`);
}

/**
 * @param {string} role
 * @param {unknown} name
 */
export function checkName(role, name) {
  if (typeof name !== "string" || name === "") throw new TypeError(`The ${role} must be a string that is not empty.`);
}

/**
 * @param {string} option
 * @param {unknown} value
 * @param {number} min
 * @param {number} [max]
 */
export function checkNumber(option, value, min, max = Infinity) {
  if (typeof value === "number" && value >= min && value <= max) return;
  const range = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
  throw new TypeError(`The option "${option}" must be a number ${range}, but is ${value}.`);
}

/**
 * @param {string} role
 * @param {unknown} value
 */
export function checkInteger(role, value) {
  if (typeof value !== "bigint" && !Number.isSafeInteger(value)) {
    throw new TypeError(`The ${role} must be a bigint or an integer below 2^53, but is ${value}.`);
  }
}
