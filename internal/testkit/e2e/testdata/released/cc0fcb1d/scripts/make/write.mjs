// Writes the fixture's values with the JavaScript client. build.py runs it from the project's root.
const { createClient } = await import(`${process.cwd()}/clients/js/src/node.js`);
const db = createClient({ endpoints: process.argv.slice(2) });
const bucket = db.bucket("js");
const values = { text: "grüß", bytes: Uint8Array.of(0, 255), json: { big: 2n ** 62n, list: [1.5, null] }, "a+b /ü": "odd key" };
for (const [key, value] of Object.entries(values)) await bucket.put(key, value);
await bucket.batch().put("batch", [1]).exec();
await db.counter("js", "once").increment(7, { requestId: "c".repeat(32) });
await db.set("js", "k").add(["a", "ü"]);
await db.map("js", "k").update({ n_counter: 2, on_flag: true, name_register: "Anna", tags_set: { add: "x" } });
await db.bucket("js", { type: "consistent" }).put("k", { owner: 1 }, { ifAbsent: true });
await db.lock("js", "lock", () => {});
db.close();
