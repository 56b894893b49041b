// Code generated from src/properties.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkName } = require("./arguments.js");
const { Call } = require("./call.js");
const { builtInType, formatJson, randomId, toUtf8 } = require("./encoding.js");
const { RequestError } = require("./errors.js");
const { sleep } = require("./timing.js");
const INDEX_POLL_INTERVAL = 200;
async function readProperties({ cluster, name, path }, signal) {
  const request = { method: "GET", path: `/v1${path}/props`, params: {} };
  const { props = {} } = await cluster.runJson(new Call(`read the properties of ${name}`), request, "props", signal);
  return props;
}
async function setProperties({ cluster, name, path }, properties, signal) {
  if (builtInType(properties) !== "Object") throw new TypeError("The properties must be an object, such as { ttl: 3600 }.");
  const unusedIndex = `${randomId()}_bin`;
  const { indexes } = properties;
  if (builtInType(indexes) === "Object") properties = { ...properties, indexes: { ...Object(indexes), [unusedIndex]: null } };
  const headers = { "Content-Type": "application/json" };
  const request = { method: "PUT", path: `/v1${path}/props`, params: {}, headers, body: toUtf8(formatJson(properties)) };
  await cluster.runJson(new Call(`change the properties of ${name}`, { isWrite: true }), request, undefined, signal).catch((cause) => {
    const isOlderNode = cause instanceof RequestError && cause.message.includes(unusedIndex);
    if (!isOlderNode) throw cause;
    const message = `Could not change the indexes of ${name}, because a node runs an older release. Upgrade all nodes first.`;
    throw new RequestError(message, { cause, httpStatus: cause.httpStatus, code: cause.code });
  });
}
async function declareIndex(bucket, index, pointers, signal) {
  checkName("index", index);
  const list = [pointers].flat();
  const arePointers = list.length > 0 && list.every((pointer) => typeof pointer === "string");
  if (!arePointers) throw new TypeError('An index needs a JSON Pointer such as "/email", or an array of them.');
  await setProperties(bucket, { indexes: { [index.toLowerCase()]: list.length === 1 ? list[0] : list } }, signal);
  for (;;) {
    const { state } = await readIndex(bucket, index, signal);
    if (state === "ready") return;
    await sleep(INDEX_POLL_INTERVAL, signal, bucket.cluster.closed);
  }
}
async function dropIndex(bucket, index, signal) {
  checkName("index", index);
  const { inherited } = await readIndex(bucket, index, signal);
  if (inherited) throw new RequestError(`The bucket type ${bucket.type} declares the index ${index}, so remove it from that type.`);
  await setProperties(bucket, { indexes: { [index.toLowerCase()]: null } }, signal);
}
async function readIndex({ cluster, name, path }, index, signal) {
  const request = { method: "GET", path: `/v1${path}/index`, params: {} };
  const { indexes = {} } = await cluster.runJson(new Call(`read the indexes of ${name}`), request, "indexes", signal);
  const field = index.toLowerCase();
  if (Object.hasOwn(indexes, field)) return indexes[field];
  throw new RequestError(`The bucket ${name} does not declare the index ${index}.`, { code: "unknown_index" });
}
module.exports = { readProperties, setProperties, declareIndex, dropIndex };
