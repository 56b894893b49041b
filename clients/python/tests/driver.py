"""Lets the scenarios in internal/testkit/e2e/clients call the client, with one line of JSON for each call.

Usage: driver.py [--asyncio] URL...
"""

import asyncio
import inspect
import json
import sys
from typing import Any

import cartwheel
import cartwheel.asyncio

ERROR_KINDS = {
    cartwheel.UnavailableError: "unavailable",
    cartwheel.UnknownOutcomeError: "unknown",
    cartwheel.ConditionError: "condition",
    cartwheel.FeedGoneError: "gone",
    cartwheel.LockedError: "locked",
    cartwheel.LeaseLostError: "lease_lost",
}


async def finish(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


class Driver:
    def __init__(self, db: cartwheel.Client | cartwheel.asyncio.Client) -> None:
        self.db = db
        self.is_blocking = isinstance(db, cartwheel.Client)

    async def execute(self, op: str, type: str, bucket: str, key: str = "", **arguments: Any) -> dict[str, Any]:
        target = self.db.bucket(bucket, type=type)
        match op:
            case "put":
                await finish(target.put(key, context="", **arguments))
            case "replace":
                await finish(target.put(key, **arguments))
            case "update":
                suffix = arguments.pop("value")
                await finish(target.update(key, lambda old: old + suffix, default="", **arguments))
            case "delete":
                await finish(target.delete(key))
            case "get":
                return {"values": (await finish(target.fetch(key, **arguments))).values}
            case "increment":
                await finish(self.db.counter(bucket, key, type=type).increment(**arguments))
            case "batch_increment" | "batch_get":
                batch = target.batch()
                for name in arguments["keys"]:
                    getattr(batch, op.removeprefix("batch_"))(name)
                await finish(batch.execute())
            case "keys":
                keys = target.keys()
                return {"keys": list(keys) if self.is_blocking else [key async for key in keys]}
            case "query":
                hits = target.query("tag_bin", arguments["value"])
                return {"keys": [hit.key for hit in hits] if self.is_blocking else [hit.key async for hit in hits]}
            case "watch":
                self.feed = target.watch(**arguments)
            case "next":
                event = next(self.feed) if self.is_blocking else await anext(self.feed)
                if isinstance(event, cartwheel.Cursor):
                    return {"cursor": event.position, "caught_up": event.caught_up}
                return {"key": event.key}
            case "lock":
                self.lease = await finish(self.db.lock(bucket, key, type=type, ttl=arguments["ttl_ms"] / 1000, wait=0))
                return {"token": str(self.lease.token)}
            case "held":
                return {"held": self.lease.held}
            case "unlock":
                await finish(self.lease.release())
            case _:
                raise ValueError(f"unknown operation {op!r}")
        return {}


def describe(error: cartwheel.CartwheelError) -> dict[str, str]:
    if isinstance(error, cartwheel.BatchError):
        error = next(result for result in error.results if result is not None)
    kind = ERROR_KINDS.get(type(error), "other")
    return {"error": kind, "message": str(error), "request_id": getattr(error, "request_id", "")}


async def main(arguments: list[str]) -> None:
    package = cartwheel.asyncio if "--asyncio" in arguments else cartwheel
    driver = Driver(package.Client([url for url in arguments if url != "--asyncio"], timeout=60))
    while line := await asyncio.to_thread(sys.stdin.buffer.readline):  # The loop renews leases meanwhile.
        try:
            reply = await driver.execute(**json.loads(line))
        except cartwheel.CartwheelError as error:
            reply = describe(error)
        print(json.dumps(reply), flush=True)
    await finish(driver.db.close())


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
