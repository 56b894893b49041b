"""A deadline covers all attempts, pauses and requests of a call."""

import asyncio
import inspect
from collections.abc import Callable
from typing import Any

from support import LOST, TIMEOUT, Scripted, ScriptedTest

import cartwheel
import cartwheel.asyncio

MISSING = Scripted(200, [{"status": 404}])

# Each call makes its first request when its result is awaited or iterated, at the latest.
READS: dict[str, Callable[..., Any]] = {
    "get": lambda db, **deadline: db.bucket("b").get("k", **deadline),
    "fetch": lambda db, **deadline: db.bucket("b").fetch("k", **deadline),
    "update": lambda db, **deadline: db.bucket("b").update("k", str, **deadline),
    "buckets": lambda db, **deadline: db.buckets(**deadline),
    "keys": lambda db, **deadline: db.bucket("b").keys(**deadline),
    "entries": lambda db, **deadline: db.bucket("b").entries(**deadline),
    "query": lambda db, **deadline: db.bucket("b").query("a_int", 1, **deadline),
    "query_keys": lambda db, **deadline: db.bucket("b").query_keys("a_int", 1, **deadline),
    "page": lambda db, **deadline: db.bucket("b").keys().page(**deadline),
    "count": lambda db, **deadline: db.bucket("b").count(**deadline),
    "watch": lambda db, **deadline: db.bucket("b").watch(**deadline),
    "properties": lambda db, **deadline: db.bucket("b").properties(**deadline),
    "drop_index": lambda db, **deadline: db.bucket("b").drop_index("a_int", **deadline),
    "counter.get": lambda db, **deadline: db.counter("b", "k").get(**deadline),
    "set.get": lambda db, **deadline: db.set("b", "k").get(**deadline),
    "set.remove": lambda db, **deadline: db.set("b", "k").remove("tea", **deadline),
    "map.get": lambda db, **deadline: db.map("b", "k").get(**deadline),
    "map.remove": lambda db, **deadline: db.map("b", "k").remove("a_flag", **deadline),
}
WRITES: dict[str, Callable[..., Any]] = {
    "put": lambda db, **deadline: db.bucket("b").put("k", 1, **deadline),
    "delete": lambda db, **deadline: db.bucket("b").delete("k", **deadline),
    "batch": lambda db, **deadline: db.bucket("b").batch().put("k", 1).execute(**deadline),
    "set_properties": lambda db, **deadline: db.bucket("b").set_properties({}, **deadline),
    "declare_index": lambda db, **deadline: db.bucket("b").declare_index("a_int", "/a", **deadline),
    "counter.increment": lambda db, **deadline: db.counter("b", "k").increment(**deadline),
    "counter.delete": lambda db, **deadline: db.counter("b", "k").delete(**deadline),
    "set.add": lambda db, **deadline: db.set("b", "k").add("tea", **deadline),
    "map.update": lambda db, **deadline: db.map("b", "k").update({"a_flag": True}, **deadline),
}


async def finish(call: Callable[..., Any], db: Any, deadline: float) -> None:
    try:
        result = call(db, deadline=deadline)
        if inspect.isawaitable(result):
            await result
        elif hasattr(result, "__anext__"):
            await anext(result)
        else:
            next(result)
    except cartwheel.BatchError as error:
        raise error.results[0] from error


class DeadlineTest(ScriptedTest):
    def after(self, seconds: float, respond: Callable[[], Scripted]) -> Callable[[], Scripted]:
        def step() -> Scripted:
            self.clock.return_value += seconds
            return respond()

        return step

    def test_every_call_ends_at_its_deadline(self) -> None:
        for package in (cartwheel, cartwheel.asyncio):
            for name, call in (READS | WRITES).items():
                with self.subTest(name, package=package.__name__):
                    db = package.Client(self.urls[:1], timeout=TIMEOUT)
                    self.script = [self.after(0.01, self.hang)]
                    self.received.clear()

                    expected = cartwheel.UnknownOutcomeError if name in WRITES else cartwheel.UnavailableError
                    self.assertRaises(expected, asyncio.run, finish(call, db, 0.01))

                    self.assertEqual(len(self.received), 1)

    def test_a_call_sends_nothing_after_its_deadline(self) -> None:
        for name, call in (READS | WRITES).items():
            with self.subTest(name), self.assertRaisesRegex(cartwheel.UnavailableError, "deadline"):
                asyncio.run(finish(call, self.db, 0))
        self.assertEqual(self.received, [])

    def test_a_retry_and_a_pause_get_only_the_remaining_time(self) -> None:
        self.script = [self.after(3, lambda: Scripted(429, headers={"Retry-After": "7"})), MISSING]

        self.bucket.get("k", deadline=5)

        self.assertEqual([request.query["timeout"] for request in self.received], ["5000", "2000"])
        self.assertEqual(self.sleep.call_args.args, (2,))

    def test_the_deadline_covers_all_pages(self) -> None:
        self.script = [self.after(5, lambda: Scripted(200, [{"keys": [], "continuation": "c"}]))]
        self.assertRaises(cartwheel.UnavailableError, list, self.bucket.keys(deadline=5))

    def test_a_short_deadline_makes_no_node_suspect(self) -> None:
        self.script = [self.after(1, lambda: LOST)]
        self.assertRaises(cartwheel.UnavailableError, self.bucket.get, "k", deadline=1)
        self.assertTrue(all(endpoint.is_healthy for endpoint in self.db._transport.prober.health.endpoints))

    def test_the_deadline_ends_the_wait_for_a_lock_but_not_its_lease(self) -> None:
        self.script = [Scripted(200, [{"status": 200, "value": "2001 is an older ticket"}])]
        self.sleep.side_effect = lambda _: self.clock.configure_mock(return_value=self.clock.return_value + 5)
        self.assertRaises(cartwheel.LockedError, self.db.lock, "b", "k", deadline=5)

        self.script = [MISSING, Scripted(204, headers={"X-Cartwheel-Version": "7"}), Scripted(204)]
        with self.db.lock("b", "k", ttl=1000, deadline=5):
            self.clock.return_value += 10
