// The documented retry must compile in a CommonJS file, with the strictest options.

import { type Bucket, UnknownOutcomeError } from "cartwheel-client";

export async function retry(bucket: Bucket<number>, error: unknown): Promise<void> {
  if (error instanceof UnknownOutcomeError) await bucket.put("k", 1, { requestId: error.requestId, context: error.context });
}
