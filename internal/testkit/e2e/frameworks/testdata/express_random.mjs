// Runs random operations on our store and on express-session's MemoryStore. The arguments are the URL of a node and a seed.
//
// The results must be equal, with one exception. An outdated object overwrites or recreates the whole session in a MemoryStore,
// whereas our store must keep the fields that the object has not changed, and must not recreate a session or restore a
// removed field.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { isDeepStrictEqual, promisify } from "node:util";
import session from "express-session";
import { createClient } from "cartwheel-client";
import { CartwheelStore } from "cartwheel-client/express";

const NAMES = ["notice", "cart", "state"];
const VALUES = ["a", "b", 1, null, [1], { tea: 1 }, { tea: 2, rum: 1 }];
const MAX_AGES = [null, -1000, 3_600_000, 200 * 365 * 86_400_000];
const FIELD_OPERATIONS = ["assign", "assign", "assign", "remove", "remove", "resave", "touch"];
const OTHER_OPERATIONS = ["expire", "destroy", "clear"];

const [endpoint, seed] = process.argv.slice(2);
const db = createClient({ endpoints: [endpoint], timeout: 120_000 });
let draws = 0;

/** @type {<T>(choices: T[]) => T} */
const pick = (choices) => choices[createHash("sha256").update(`${seed} ${draws++}`).digest().readUInt32BE() % choices.length];
/** @type {(object: any, method: string, ...args: unknown[]) => Promise<any>} */
const call = (object, method, ...args) => promisify(object[method]).apply(object, args);
/** @type {(data: any) => Record<string, unknown> | undefined} */
const fieldsOf = (data) => (data ? JSON.parse(JSON.stringify({ ...data, cookie: undefined })) : undefined);
/** @type {(name: string, value: any) => string[]} */
const pathsOf = (name, value) => (value == null ? [] : [name, ...Object.keys(value.tea ? value : {}).map((inner) => `${name}.${inner}`)]);

/** @param {session.Store[]} stores Our store and the reference. */
async function runSequence(stores) {
  const read = (/** @type {string} */ id) => Promise.all(stores.map((store) => call(store, "get", id)));
  const slots = new Map(); // The objects in slot 0 last for one step.
  let id = "";
  for (let step = 0; step < 40; step++) {
    if (!(await read(id))[1]) {
      id = `id${draws}`;
      for (const store of stores) await call(store, "set", id, { cookie: new session.Cookie(), user: 1 });
    }
    const slot = pick([0, 1, 2]);
    if (slot === 0 || !slots.has(slot)) slots.set(slot, { pair: await Promise.all(stores.map((store) => call(store, "load", id))) });
    const { pair, hasSaved } = slots.get(slot);
    const [held, before] = [fieldsOf(pair[1]), fieldsOf((await read(pair[1].id))[1])];
    const isOutdated = !isDeepStrictEqual(held, before);
    const operation = pick([...FIELD_OPERATIONS, ...(isOutdated ? [] : OTHER_OPERATIONS)]);
    const [name, value, maxAge] = [pick(NAMES), pick(VALUES), pick(MAX_AGES)];
    const isChange =
      operation === "assign" ? (hasSaved && name in held) || !isDeepStrictEqual(held[name], value) : operation === "remove" && name in held;
    const results = await Promise.allSettled(
      pair.map((data, i) => {
        if (operation === "assign") data[name] = value;
        if (operation === "remove") delete data[name];
        if (operation === "expire") data.cookie.maxAge = maxAge;
        if (operation === "clear") return call(stores[i], "clear");
        if (operation === "destroy") return call(stores[i], "destroy", data.id);
        return call(stores[i], operation === "touch" ? "touch" : "set", data.id, data);
      }),
    );
    const context = JSON.stringify({ slot, operation, name, value, maxAge, held, before, error: results[0].reason?.message });
    const [heldPaths, storedPaths] = [pathsOf(name, held[name]), pathsOf(name, before?.[name])];
    const isAssigned = isChange && operation === "assign";
    const isRefused = isAssigned && pathsOf(name, value).some((path) => !before || (heldPaths.includes(path) && !storedPaths.includes(path)));
    assert.equal(results[0].status, isRefused ? "rejected" : "fulfilled", context);
    slots.set(slot, { pair, hasSaved: hasSaved || !["touch", "destroy", "clear"].includes(operation) });
    if (!before || isRefused || (operation === "expire" && maxAge < 0)) slots.delete(slot);
    if (!before) {
      await call(stores[1], "destroy", pair[1].id);
    } else if (isOutdated) {
      const [, saved] = await read(id);
      await call(stores[1], "set", id, { ...before, ...(isChange && !isRefused && { [name]: saved[name] }), cookie: saved.cookie });
    }
    const [got, want] = (await read(pair[1].id)).map(fieldsOf);
    assert.deepEqual(got, want, `${context} stored ${JSON.stringify(got)} instead of ${JSON.stringify(want)}`);
  }
  const [got, want] = await Promise.all(
    stores.map(async (store) => [await call(store, "length"), Object.values(await call(store, "all")).map(fieldsOf)]),
  );
  assert.deepEqual(got, want);
}

for (let i = 0; i < 20; i++) {
  await runSequence([new CartwheelStore(db, { bucket: `sequence${i}` }), new session.MemoryStore()]);
}
db.close();
