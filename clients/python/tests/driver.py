"""Lets the scenarios in internal/testkit/e2e/clients call the client, with one line of JSON for each call."""

import json
import sys
from typing import Any

import cartwheel

ERROR_KINDS = {
    cartwheel.UnavailableError: "unavailable",
    cartwheel.UnknownOutcomeError: "unknown",
    cartwheel.ConditionError: "condition",
    cartwheel.FeedGoneError: "gone",
    cartwheel.LockedError: "locked",
    cartwheel.LeaseLostError: "lease_lost",
}


class Driver:
    def __init__(self, db: cartwheel.Client) -> None:
        self.db = db

    def execute(self, op: str, type: str, bucket: str, key: str = "", **arguments: Any) -> dict[str, Any]:
        target = self.db.bucket(bucket, type=type)
        match op:
            case "put":
                target.put(key, context="", **arguments)
            case "get":
                return {"values": target.fetch(key, **arguments).values}
            case "increment":
                self.db.counter(bucket, key, type=type).increment(**arguments)
            case "batch_increment":
                batch = target.batch()
                for name in arguments["keys"]:
                    batch.increment(name)
                batch.execute()
            case "keys":
                return {"keys": list(target.keys())}
            case "watch":
                self.feed = target.watch(**arguments)
            case "next":
                event = next(self.feed)
                if isinstance(event, cartwheel.Cursor):
                    return {"cursor": event.position, "caught_up": event.caught_up}
                return {"key": event.key}
            case "lock":
                self.lease = self.db.lock(bucket, key, type=type, ttl=arguments["ttl_ms"] / 1000, wait=0)
                return {"token": str(self.lease.token)}
            case "held":
                return {"held": self.lease.held}
            case "unlock":
                self.lease.release()
            case _:
                raise ValueError(f"unknown operation {op!r}")
        return {}


def describe(error: cartwheel.CartwheelError) -> dict[str, str]:
    if isinstance(error, cartwheel.BatchError):
        error = next(result for result in error.results if result is not None)
    kind = ERROR_KINDS.get(type(error), "other")
    return {"error": kind, "message": str(error), "request_id": getattr(error, "request_id", "")}


def main() -> None:
    with cartwheel.Client(sys.argv[1:], timeout=60) as db:
        driver = Driver(db)
        for line in sys.stdin.buffer:
            try:
                reply = driver.execute(**json.loads(line))
            except cartwheel.CartwheelError as error:
                reply = describe(error)
            print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
