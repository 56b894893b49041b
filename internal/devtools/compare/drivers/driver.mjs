// Performs the operations of "peers --failures" with the default JavaScript client. failure_scripts.go has the protocol.
import { randomBytes } from "node:crypto";
import process from "node:process";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

/** @type {typeof import("../../../../clients/js/src/api.js")} */
const { createClient } = await import(pathToFileURL("js/src/node.js").href);

const [endpoints, bucket, size] = process.argv.slice(1);
const db = createClient({ endpoints: endpoints.split(",") });
const values = db.bucket(bucket);
const linearizable = db.bucket(bucket, { type: "consistent" });

/** @type {Record<string, (key: string) => Promise<unknown>>} */
const operations = {
  async get(key) {
    if ((await values.get(key)) === undefined) throw new Error(`${key} has no value`);
  },
  put: (key) => values.put(key, randomBytes(Number(size)), { context: "" }),
  counter: (key) => db.counter(bucket, key).increment(),
  async cas(key) {
    const { version } = await linearizable.fetch(key);
    await linearizable.put(key, randomBytes(Number(size)), { ifVersion: version });
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [number, op, key] = line.split(" ");
  operations[op](key).then(
    () => console.log(number),
    (error) => console.log(number, String(error).slice(0, 300).replaceAll("\n", " ")),
  );
}
db.close();
