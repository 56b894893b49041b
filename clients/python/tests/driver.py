"""Lets the scenarios in internal/testkit/e2e/clients call the client, with one line of JSON for each call.

Usage: driver.py [--asyncio] URL...
"""

import asyncio
import dataclasses
import inspect
import json
import sys
from collections.abc import AsyncIterable
from types import ModuleType
from typing import Any

import cartwheel
import cartwheel.asyncio

Fields = dict[str, Any]

ERROR_KINDS = {
    cartwheel.UnavailableError: "unavailable",
    cartwheel.UnknownOutcomeError: "unknown",
    cartwheel.ConditionError: "condition",
    cartwheel.PartialResultError: "partial",
    cartwheel.SiblingsError: "siblings",
    cartwheel.RequestError: "rejected",
    cartwheel.FeedGoneError: "gone",
    cartwheel.LockedError: "locked",
    cartwheel.LeaseLostError: "lease_lost",
    TypeError: "argument",
    ValueError: "argument",
}
NEVER = -1


@dataclasses.dataclass
class User:
    name: str
    age: int


async def finish(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def pick(request: Fields, *names: str) -> Fields:
    """Return those of the named arguments that the request has."""
    arguments = dict(request)
    if "ttl_ms" in request:
        arguments["ttl"] = "never" if request["ttl_ms"] == NEVER else request["ttl_ms"] / 1000
    if "deadline_ms" in request:
        arguments["deadline"] = request["deadline_ms"] / 1000
    if "if_version" in request:
        arguments["if_version"] = int(request["if_version"])
    return {name: arguments[name] for name in names if name in arguments}


def start_write(target: Any, request: Fields) -> Any:
    """Call `put` or `delete` on a bucket or a batch."""
    options = pick(request, "context", "if_absent", "if_version", "request_id", "ttl", "meta", "deadline")
    if request["op"] == "delete":
        return target.delete(request["key"], **options)
    return target.put(request["key"], request.get("json", request.get("value")), **options)


def show(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))


def describe_entry(entry: cartwheel.Entry[Any]) -> Fields:
    return {
        "key": entry.key,
        "values": [show(value) for value in entry.values],
        "context": entry.context,
        "version": str(entry.version),
        "meta": dict(entry.meta) if len(entry.siblings) == 1 else None,
        "expires": entry.expires and entry.expires.isoformat(),
        "refresh_at": entry.refresh_at and entry.refresh_at.isoformat(),
    }


def describe_error(error: Exception) -> Fields:
    return {
        "error": next((kind for base, kind in ERROR_KINDS.items() if isinstance(error, base)), "other"),
        "gaps": sorted(getattr(error, "gaps", [])),
        "count": getattr(error, "count", None),
        "message": str(error),
        "status": getattr(error, "status", 0),
        "request_id": getattr(error, "request_id", ""),
        "context": getattr(error, "context", None),
    }


def describe_result(result: Any) -> Fields:
    if isinstance(result, Exception):
        return describe_error(result)
    return describe_entry(result) if isinstance(result, cartwheel.Entry) else {}


class Driver:
    def __init__(self, package: ModuleType, urls: list[str]) -> None:
        self.package = package
        self.db = package.Client(urls, timeout=60)
        self.changes = 0

    async def send(self, request: Fields) -> Fields:
        self.changes = 0
        try:
            reply = await self.execute(request)
        except (cartwheel.CartwheelError, TypeError, ValueError) as error:
            reply = describe_error(error)
        return {**reply, "changes": self.changes}

    def open_bucket(self, request: Fields, **options: Any) -> Any:
        if request.get("merge"):
            options["merge"] = lambda siblings: "+".join(sorted(siblings))
        return self.db.bucket(request["bucket"], **pick(request, "type", "consistency", "r", "w", "resolve"), **options)

    def open_users(self, request: Fields) -> Any:
        return self.open_bucket(request, encode=dataclasses.asdict, decode=lambda fields: User(**fields))

    async def execute(self, request: Fields) -> Fields:
        bucket = self.open_bucket(request)
        key = request.get("key", "")
        value = request.get("value")
        deadline = pick(request, "deadline")
        apply = pick(request, "deadline", "request_id", "ttl")

        def open_typed(method: Any) -> Any:
            return method(request["bucket"], key, **pick(request, "type"))

        match request["op"]:
            case "connect":
                settings = {"allow_insecure_token": request.get("allow_insecure", False), **pick(request, "token")}
                db = self.package.Client(request["endpoint"], timeout=60, **settings)
                await finish(self.db.close())
                self.db = db

            case "get":
                stored = await finish(bucket.get(key, **deadline))
                return {"values": [] if stored is None else [show(stored)]}
            case "fetch":
                return describe_entry(await finish(bucket.fetch(key, **deadline)))
            case "put":
                await finish(start_write(bucket, request))
            case "delete":
                return {"found": await finish(start_write(bucket, request))}
            case "update":
                options = pick(request, "deadline", "ttl")
                stored = await finish(bucket.update(key, lambda old: self.change(old, request), default="", **options))
                return {"values": [show(stored)]}
            case "batch":
                return await self.run_batch(bucket.batch(), request)
            case "put_user":
                await finish(self.open_users(request).put(key, User(**request["json"])))
            case "get_user":
                user = await finish(self.open_users(request).get(key))
                return {"values": [f"{user.name} is {user.age}"]}

            case "counter":
                return {"count": await finish(open_typed(self.db.counter).get(**deadline))}
            case "increment":
                return {"count": await finish(open_typed(self.db.counter).increment(**apply))}
            case "add":
                await finish(open_typed(self.db.set).add(value, **apply))
            case "remove":
                await finish(open_typed(self.db.set).remove(value, **apply))
            case "set_register":
                await finish(open_typed(self.db.map).update({"name_register": value}, **apply))

            case "keys" | "entries":
                options = pick(request, "prefix", "start", "limit", "partial", "deadline")
                return await self.read_list(getattr(bucket, request["op"])(**options), request)
            case "buckets":
                return await self.read_list(self.db.buckets(**pick(request, "prefix", "limit", "partial")), request)
            case "query" | "query_keys":
                options = pick(request, "end", "limit", "partial", "allow_empty", "deadline")
                return await self.read_list(getattr(bucket, request["op"])(request["index"], value, **options), request)
            case "count":
                return {"count": await finish(bucket.count(**pick(request, "prefix", "partial", "deadline")))}
            case "declare_index":
                await finish(bucket.declare_index(request["index"], *request["pointers"], **deadline))
            case "drop_index":
                await finish(bucket.drop_index(request["index"], **deadline))
            case "properties":
                return {"properties": await finish(bucket.properties(**deadline))}
            case "set_properties":
                await finish(bucket.set_properties(request["properties"], **deadline))

            case "watch":
                self.feed = bucket.watch(request["since"])
            case "next":
                event = await anext(self.feed) if isinstance(self.feed, AsyncIterable) else next(self.feed)
                if isinstance(event, cartwheel.Cursor):
                    return {"cursor": event.position, "caught_up": event.caught_up}
                return describe_entry(event)

            case "lock":
                options = pick(request, "type", "ttl", "deadline")
                self.lease = await finish(self.db.lock(request["bucket"], key, wait=0, **options))
                return {"token": str(self.lease.token)}
            case "held":
                return {"held": self.lease.held}
            case "unlock":
                await finish(self.lease.release())
            case op:
                raise NotImplementedError(op)
        return {}

    def change(self, old: Any, request: Fields) -> Any:
        self.changes += 1
        if "json" in request:
            return request["json"]
        return [*old, request["value"]] if isinstance(old, list) else old + request["value"]

    async def run_batch(self, batch: Any, request: Fields) -> Fields:
        for line in request["batch"]:
            match line["op"]:
                case "fetch":
                    batch.get(line["key"])
                case "increment":
                    batch.increment(line["key"], **pick(line, "ttl", "request_id"))
                case _:
                    start_write(batch, line)

        try:
            results = await finish(batch.execute(**pick(request, "deadline")))
        except cartwheel.BatchError as error:
            results = error.results
        return {"results": [describe_result(result) for result in results]}

    async def read_list(self, results: Any, request: Fields) -> Fields:
        reply: Fields = {}
        items: list[Any] = []
        try:
            if request.get("page"):
                page = await finish(results.page(request.get("continuation")))
                items = page.items
                reply = {"continuation": page.continuation, "gaps": sorted(page.gaps)}
                reply["error"] = "partial" if page.gaps else ""
            elif isinstance(results, AsyncIterable):
                async for item in results:
                    items.append(item)
            else:
                items.extend(results)
        except cartwheel.PartialResultError as error:
            reply = describe_error(error)

        if request["op"] not in ("entries", "query"):
            return {**reply, "keys": items}
        return {**reply, "keys": [entry.key for entry in items], "results": [describe_entry(entry) for entry in items]}


async def main(arguments: list[str]) -> None:
    package = cartwheel.asyncio if "--asyncio" in arguments else cartwheel
    driver = Driver(package, [url for url in arguments if url != "--asyncio"])
    while line := await asyncio.to_thread(sys.stdin.buffer.readline):  # The loop renews leases meanwhile.
        print(json.dumps(await driver.send(json.loads(line))), flush=True)
    await finish(driver.db.close())


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
