import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { createClient } from "../src/node.js";

test("only the default timeout grows for a large value", async (t) => {
  const server = createServer((request, response) => request.resume().on("end", () => response.writeHead(400).end(request.url)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());

  for (const { timeout, size, sent } of [
    { size: 2 ** 20, sent: /timeout=10000/ },
    { size: 2 ** 21, sent: /timeout=60000/ },
    { size: 2 ** 21, sent: /timeout=10000/, timeout: 10_000 },
  ]) {
    const db = createClient({ endpoints: `http://127.0.0.1:${port}`, timeout });
    t.after(() => db.close());
    await assert.rejects(db.bucket("b").put("k", new Uint8Array(size), { context: "c" }), sent);
  }
});
