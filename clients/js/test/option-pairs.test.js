// Runs every pair of options against real nodes. Each pair works, or is refused with its reason.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS } from "../src/arguments.js";
import { createClient } from "../src/node.js";
import { endpoints, needsCluster } from "./helpers.js";

/** @typedef {{ pair: string[], operation: "get" | "put" | "delete", type: string }} Case */
/** @typedef {import("../src/api.js").Entry<string>} Entry */

const { CARTWHEEL_TEST_SECURE_ENDPOINT: secureEndpoint, CARTWHEEL_TEST_CERTS: certs } = process.env;
const skip = needsCluster.skip || (!secureEndpoint && "set CARTWHEEL_TEST_SECURE_ENDPOINT and CARTWHEEL_TEST_CERTS");

// The names come from the package, so a new option fails the test until optionValues has a value for it.
const CLIENT_OPTIONS = optionsOf(createClient);
const BUCKET_OPTIONS = optionsOf((options) => createClient().bucket("b", options)).filter((name) => !CALL_OPTIONS.includes(name));
const OPERATION_OPTIONS = { get: [], put: PUT_OPTIONS, delete: DELETE_OPTIONS };
const SHARED_OPTIONS = [...CLIENT_OPTIONS, ...BUCKET_OPTIONS, ...CALL_OPTIONS, "session", "batch"];

const NO_EFFECT = /these parameters have no effect/;

// These are the only errors that are allowed. The first row applies of which a case has all `words`, and none of `unless`.
const REFUSALS = [
  { words: ["ifAbsent", "default"], reason: /consistent bucket type/ },
  { words: ["ifVersion", "default"], reason: /consistent bucket type/ },
  ...["r", "pr"].flatMap((name) => ["get", "delete"].map((operation) => ({ words: [name, operation, "consistent"], reason: NO_EFFECT }))),
  ...["r", "pr"].map((name) => ({ words: [name, "put", "consistent"], unless: ["context"], reason: NO_EFFECT })),
  { words: ["consistency", "consistent"], unless: ["ifAbsent", "ifVersion"], reason: NO_EFFECT },
  ...["w", "pw", "dw"].flatMap((name) => ["put", "delete"].map((operation) => ({ words: [name, operation, "consistent"], reason: NO_EFFECT }))),
  { words: ["sloppyQuorum", "consistent"], reason: NO_EFFECT },
  { words: ["resolve", "get", "consistent"], reason: NO_EFFECT },
];

/**
 * Returns the options that a function lists when it rejects an unknown option.
 * @param {(options: object) => unknown} create
 */
function optionsOf(create) {
  try {
    create({ unknown: true });
  } catch (error) {
    return error.message.match(/The options are (.*)\./)[1].split(", ");
  }
  assert.fail("An unknown option was accepted.");
}

/** @param {string[]} pair */
function isSecure(pair) {
  return pair.includes("tls") || pair.includes("token");
}

/** @param {boolean} secure */
function baseSettings(secure) {
  const settings = { endpoints: endpoints[0], timeout: 60_000, onWarning() {} };
  if (!secure) return settings;

  const tls = { ca: readFileSync(`${certs}/ca/ca.crt`) };
  return { ...settings, endpoints: secureEndpoint, tls, token: readFileSync(`${certs}/admin.token`, "utf8") };
}

/**
 * Returns a value for each option. All conditions are true of `current`.
 * @param {Case} testCase
 * @param {Entry} current
 */
function optionValues({ pair, type }, current) {
  return {
    ...baseSettings(isSecure(pair)),
    endpoints: isSecure(pair) ? [secureEndpoint] : endpoints,
    timeout: 50_000,
    allowInsecureToken: true,
    retries: 0,
    type,
    merge: (siblings) => siblings.sort().join(),
    resolve: "lww",
    r: "all",
    pr: "all",
    w: "all",
    pw: "all",
    dw: "all",
    sloppyQuorum: false,
    consistency: "quorum",
    signal: new AbortController().signal,
    context: current.context,
    requestId: crypto.randomUUID(),
    ifVersion: current.version ?? 0n,
    ifAbsent: true,
    ttl: 3_600_000,
    contentType: "text/html",
    meta: { author: "anna" },
  };
}

/**
 * @param {Case} testCase
 * @param {Entry} current
 */
async function call(testCase, current) {
  const { pair, operation, type } = testCase;
  const values = optionValues(testCase, current);
  const toEntry = (name) => [name, values[name] ?? assert.fail(`Add ${name} to optionValues.`)];
  const select = (names) => Object.fromEntries(pair.filter((name) => names.includes(name)).map(toEntry));
  const options = select(OPERATION_OPTIONS[operation]);
  const args = operation === "put" ? [current.key, "new"] : [current.key];

  const db = createClient({ ...baseSettings(isSecure(pair)), ...select(CLIENT_OPTIONS) });
  try {
    const store = pair.includes("session") ? db.session() : db;
    const bucket = store.bucket("js-pairs", { type, ...select(BUCKET_OPTIONS) });
    if (!pair.includes("batch")) return await bucket[operation](...args, { ...options, ...select(CALL_OPTIONS) });

    const batch = bucket.batch()[operation](...args, options);
    const [result] = await batch.exec(select(CALL_OPTIONS));
    return result?.value;
  } catch (error) {
    throw error.name === "BatchError" ? error.results[0] : error;
  } finally {
    db.close();
  }
}

/**
 * Checks the result and the effect of one operation. A refusal must change nothing.
 * @param {Case} testCase
 * @param {import("../src/api.js").Client} db
 */
async function check(testCase, db) {
  const { pair, operation, type } = testCase;
  const witness = db.bucket("js-pairs", type === "consistent" ? { type } : { pr: "all", pw: "all" });
  const key = crypto.randomUUID();
  const before = pair.includes("ifAbsent") ? undefined : "old";
  if (before) await witness.put(key, before);
  const current = await witness.fetch(key);

  const applies = (word) => [...pair, operation, type].includes(word);
  const refusal = REFUSALS.find(({ words, unless = [] }) => words.every(applies) && !unless.some(applies));
  if (refusal) {
    await assert.rejects(call(testCase, current), refusal.reason);
    assert.equal(await witness.get(key), before);
    return;
  }

  const result = await call(testCase, current);
  if (operation === "get") {
    assert.equal(result, before);
    return;
  }

  const after = await witness.fetch(key);
  assert.deepEqual(after.values, operation === "put" ? ["new"] : []);
  assert.equal(after.expires !== undefined, pair.includes("ttl"));
  assert.deepEqual(after.meta, pair.includes("meta") ? { author: "anna" } : {});
}

for (const [operation, ownOptions] of Object.entries(OPERATION_OPTIONS)) {
  test(`every pair of options of ${operation}`, { skip }, async (t) => {
    const plain = createClient(baseSettings(false));
    const secure = createClient(baseSettings(true));
    t.after(() => [plain, secure].forEach((db) => db.close()));

    const names = [...SHARED_OPTIONS, ...ownOptions];
    const failures = [];
    const checkRow = async (i, type) => {
      for (const second of names.slice(i + 1)) {
        const pair = [names[i], second];
        const record = (error) => failures.push(`[${pair.join(" ")} ${type}]: ${error.message}`);
        await check({ pair, operation, type }, isSecure(pair) ? secure : plain).catch(record);
      }
    };
    for (const type of ["default", "consistent"]) await Promise.all(names.map((_, i) => checkRow(i, type)));
    assert.equal(failures.length, 0, failures.join("\n"));
  });
}
