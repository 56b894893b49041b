// An ES module must be able to pass the package's objects to a CommonJS file.

import { createClient } from "cartwheel-client";
import { retry } from "./retry.cjs";

const bucket = createClient({ token: undefined }).bucket<number>("b", { resolve: "lww" });
await bucket.put("k", 1).catch((error: unknown) => retry(bucket, error));
const { items, continuation } = await bucket.entries({ start: "a", limit: 10 }).page(new URLSearchParams().get("page"));
await bucket.put("k", items[0]?.value ?? 0, { meta: { next: continuation ?? "" } });
// @ts-expect-error A missing version must not pass for a condition.
await bucket.put("k", 1, { ifVersion: undefined });
