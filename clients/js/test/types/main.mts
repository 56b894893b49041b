// An ES module must be able to pass the package's objects to a CommonJS file.

import { createClient } from "cartwheel-client";
import { retry } from "./retry.cjs";

const bucket = createClient({ token: undefined }).bucket<number>("b", { resolve: "lww" });
await bucket.put("k", 1).catch((error: unknown) => retry(bucket, error));
// @ts-expect-error A missing version must not pass for a condition.
await bucket.put("k", 1, { ifVersion: undefined });
