// Runs the manual's example of removed fields, and prints the rows of its table. The argument is the URL of a node.
import assert from "node:assert/strict";
import { promisify } from "node:util";
import { createClient } from "cartwheel-client";
import { CartwheelStore } from "cartwheel-client/express";

const db = createClient({ endpoints: [process.argv[2]] });

/** @type {(data: import("express-session").Session) => Promise<unknown>} */
const save = (data) => promisify(data.save).call(data);

/**
 * @param {string} field
 * @param {string} origin
 * @param {import("cartwheel-client/express").StoreOptions} options
 */
async function runExample(field, origin, options) {
  const store = new CartwheelStore(db, options);
  const load = promisify(store.load).bind(store, "example");
  const fields = { user: "old", cart: "old" };
  await promisify(store.set).call(store, "example", origin === "loaded" ? fields : {});
  const a = await load();
  if (origin !== "loaded") await save(Object.assign(a, fields));

  const b = await load();
  delete b[field];
  await save(b);

  let suffix = "";
  console.warn = (message) => {
    assert.match(message, new RegExp(`"${field}".*loginFields.*removalWins`));
    suffix += " with a warning";
  };
  a[field] = "new";
  try {
    await save(a);
  } catch (error) {
    assert.match(error.message, /may be a logout/);
    assert.equal((await load())[field], undefined);
    return "refused" + suffix;
  }
  return (field in (await load()) ? "restored" : "discarded") + suffix;
}

for (const origin of ["loaded", "added and saved"]) {
  for (const field of ["cart", "user"]) {
    const results = [];
    for (const options of [{ loginFields: ["user"] }, { removalWins: true }, {}]) results.push(await runExample(field, origin, options));
    console.log(`| \`${field}\` | ${origin} | ${results.join(" | ")} |`);
  }
}
await db.close();
