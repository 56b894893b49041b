// Code generated from src/previous.js by "npm run generate". DO NOT EDIT.
"use strict";
const { RequestError, UnavailableError } = require("./errors.js");
const GAP_WARNING = /can miss writes and deletes|may not reflect writes that relied on fallback nodes/;
function refusesPartial(error) {
  return error instanceof RequestError && error.message.includes('"partial" is not a parameter');
}
function gapsOf(call, { gaps = [], warning = call.result.warning ?? "" }, isPartial) {
  if (!GAP_WARNING.test(warning)) return gaps;
  if (isPartial) return [{ partition: -1, reason: warning }, ...gaps];
  throw new UnavailableError(`Could not ${call.action}. ${warning}`, { code: "may_miss_writes" });
}
module.exports = { refusesPartial, gapsOf };
