// @ts-check
// Predicts when a value will expire after a write or an update, by the same rules as a node.

import { h } from "./dom.js";
import { formatDate } from "./format.js";
import { state } from "./state.js";

/**
 * @typedef {object} ExpiryChoice
 * @property {string} ttl The TTL that the user has entered, or "".
 * @property {?string} [current] The expiry time of the value that the console has read.
 * @property {boolean} keep Whether the user wants to keep that time.
 * @property {string} bucketTTL The bucket's TTL, or "".
 *
 * @typedef {{text: string, isError?: boolean}} Forecast An error prevents the request.
 */

/** Whole seconds, whole days, or a duration in Go's syntax. The node checks the range. */
const TTL_SYNTAX = /^(\d+d?|(\d+(\.\d+)?(ms|s|m|h))+)$/;

const UNIT_MILLIS = { ns: 1e-6, us: 1e-3, µs: 1e-3, ms: 1, "": 1000, s: 1000, m: 60e3, h: 3600e3, d: 86400e3 };

/** @type {(ttl: string) => number} */
const millisOf = (ttl) => [...ttl.matchAll(/([\d.]+)([^\d.]*)/g)].reduce((sum, [, amount, unit]) => sum + Number(amount) * UNIT_MILLIS[unit], 0);

/** @type {(choice: ExpiryChoice) => Forecast} */
function forecastTTL({ ttl, bucketTTL }) {
  if (!TTL_SYNTAX.test(ttl)) return { text: "Enter the TTL as a number of seconds, or as a duration such as 30m, 1h30m or 7d.", isError: true };
  if (bucketTTL && millisOf(bucketTTL) < millisOf(ttl)) return { text: `The bucket's TTL is ${bucketTTL}, so the value will expire after ${bucketTTL}.` };
  return { text: `The value will expire after ${ttl.replace(/^\d+$/, "$&s")}.` };
}

/** @type {(choice: ExpiryChoice) => Forecast} The forecast for an operation on a data type. */
export function forecastUpdate(choice) {
  const { ttl, current, keep, bucketTTL } = choice;
  if (ttl) return forecastTTL(choice);
  if (bucketTTL) return { text: `The value will expire after the bucket's TTL of ${bucketTTL}.` };
  if (!current) return { text: "" };
  return { text: keep ? "The value keeps its expiry time." : "The value will never expire." };
}

/**
 * The forecast for a PUT, which keeps an expiry time by repeating it.
 * @param {ExpiryChoice} choice
 * @param {boolean} isLease Whether this is a conditional write of a linearizable key, whose own time may exceed the bucket's TTL.
 * @returns {Forecast}
 */
export function forecastWrite(choice, isLease) {
  const { ttl, current, keep } = choice, bucketTTL = isLease ? "" : choice.bucketTTL;
  if (ttl) return forecastTTL({ ...choice, bucketTTL });
  if (!current || !keep) return forecastUpdate(choice);

  const millisLeft = Date.parse(current) - (Date.now() + state.clockOffset);
  if (millisLeft <= 0) return { text: `The value expired on ${formatDate(current)}. To write it again, enter a TTL, or do not keep the expiry time.`, isError: true };
  if (bucketTTL && millisOf(bucketTTL) < millisLeft) return forecastUpdate(choice);
  return { text: `The value will expire on ${formatDate(current)}.` };
}

/** @type {(forecast: Forecast) => unknown} */
export const forecastView = ({ text, isError }) => !!text && h("p.forecast", { class: isError ? "error" : "soft" }, text);
