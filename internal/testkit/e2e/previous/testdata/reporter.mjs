// A reporter for "node --test" that prints each result as a line of JSON.
import { basename } from "node:path";
import { inspect } from "node:util";

/**
 * @param {AsyncIterable<{ type: string, data: any }>} events
 * @returns {AsyncGenerator<string>}
 */
export default async function* report(events) {
  /** @type {string[]} */
  let titles = [];

  for await (const { type, data } of events) {
    if (type === "test:stderr" || type === "test:diagnostic") console.error(data.message);
    if (type === "test:start") titles = [...titles.slice(0, data.nesting), data.name];
    if (type !== "test:pass" && type !== "test:fail") continue;

    const { error } = data.details;
    let status = error ? "failed" : "passed";
    if (data.skip || data.todo) status = "skipped";

    const isPassedSuite = data.details.type === "suite" && status === "passed";
    if (isPassedSuite || error?.failureType === "subtestsFailed") continue;

    const name = [basename(data.file), ...titles.slice(0, data.nesting), data.name].join("/");
    const message = error ? inspect(error.cause ?? error) : String(data.skip ?? "");
    yield `${JSON.stringify({ name, status, message })}\n`;
  }
}
