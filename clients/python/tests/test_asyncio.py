"""Tests of the asyncio client. The operations are those of the blocking client, so most tests are about waiting."""

import asyncio
import gc
import hashlib
import inspect
import itertools
import pickle
import socket
import threading
import time
import types
import unittest
from collections.abc import Callable, Coroutine, Generator
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Any
from unittest import mock

from support import LOST, TIMEOUT, ClusterTest, Scripted, ScriptedTest, setting

import cartwheel
from cartwheel._asyncio_runtime import AsyncioRuntime
from cartwheel.asyncio import Client

Program = Callable[[Client], Coroutine[Any, Any, object]]
MISSING = Scripted(200, [{"status": 404}])
WRITTEN = Scripted(204, headers={"X-Cartwheel-Version": "7"})


async def use(db: Client, program: Program) -> object:
    async with db:
        return await program(db)


def run(urls: list[str], program: Program) -> object:
    return asyncio.run(asyncio.wait_for(use(Client(urls, timeout=TIMEOUT, retries=1), program), TIMEOUT))


@types.coroutine
def observe(coroutine: Coroutine[Any, Any, object], on_suspension: Callable[[], None]) -> Generator[Any, None, None]:
    with suppress(StopIteration):
        future = coroutine.send(None)
        while True:
            on_suspension()
            cancellation = None
            try:
                yield future
            except asyncio.CancelledError as error:
                cancellation = error
            future = coroutine.throw(cancellation) if cancellation else coroutine.send(None)


class CancellationTest(ClusterTest):
    """Cancels each program at its first suspension, then at its second, and so on until the program completes."""

    def setUp(self) -> None:
        super().setUp()
        self.settings: dict[str, Any] = {"endpoints": self.endpoints[:1], "timeout": TIMEOUT}
        mock.patch("cartwheel._asyncio_runtime._GRACE_PERIOD", TIMEOUT).start()
        mock.patch("cartwheel._transport.Transport.with_timeout_at_most", lambda transport, _: transport).start()
        mock.patch("cartwheel._socket.Connection.__del__", lambda _: None).start()  # That would hide a leak.
        self.addCleanup(mock.patch.stopall)

    def cancel_everywhere(self, program: Program, check: Callable[[], None] = lambda: None) -> None:
        for is_repeated in (False, True):
            for point in itertools.count():
                was_cancelled = asyncio.run(self.cancel_at(point, is_repeated, program))
                check()
                if not was_cancelled:
                    break
            self.assertGreater(point, 1)

    async def cancel_at(self, point: int, is_repeated: bool, program: Program) -> bool:
        """A repeated cancellation hits every later await, as in AnyIO, and every task, as at the end of asyncio.run."""
        suspensions = itertools.count()
        sockets = []
        initialize = socket.socket.__init__
        tester = asyncio.current_task()

        def record(sock: socket.socket, *args: Any, **kwargs: Any) -> None:
            initialize(sock, *args, **kwargs)
            if threading.current_thread() is threading.main_thread():
                sockets.append(sock)

        def on_suspension() -> None:
            count = next(suspensions)
            if count == point or (is_repeated and count > point):
                for victim in asyncio.all_tasks() - {tester} if is_repeated else [task]:
                    victim.cancel()

        async def main() -> None:
            await observe(use(Client(**self.settings), program), on_suspension)

        with mock.patch.object(socket.socket, "__init__", record):
            task = asyncio.create_task(main())
            with suppress(asyncio.CancelledError):
                await task
        self.assertEqual(task.cancelled(), next(suspensions) > point, f"at suspension {point}")
        self.assertEqual(asyncio.all_tasks(), {tester}, f"at suspension {point}")
        self.assertEqual([sock for sock in sockets if sock.fileno() >= 0], [], f"at suspension {point}")
        return task.cancelled()

    def test_a_lock(self) -> None:
        async def program(db: Client) -> None:
            async with db.lock(self.name, "job", ttl=3600):
                await asyncio.sleep(0)

        self.cancel_everywhere(program, lambda: self.assertNotIn("job", self.consistent))

    def test_a_waiter(self) -> None:
        async def program(db: Client) -> None:
            # The clock advances at each look, so the number of polls is fixed.
            clock = mock.patch("cartwheel._lock.time", monotonic=itertools.count(1).__next__, time=time.time)
            with clock, self.assertRaises(cartwheel.LockedError):
                await db.lock(self.name, "job", ttl=3600, wait=3)

        reservation = "cartwheel:lock-waiter:" + hashlib.sha256(b"job").hexdigest()[:32]
        with self.db.lock(self.name, "job", ttl=3600):
            self.cancel_everywhere(program, lambda: self.assertNotIn(reservation, self.consistent))

    def test_values_batches_lists_and_feeds(self) -> None:
        async def program(db: Client) -> None:
            bucket = db.session().bucket(self.name, resolve="lww")
            await bucket.put("k", 1)
            self.assertEqual((await bucket.batch().get("k").execute())[0].value, 1)
            self.assertEqual([key async for key in bucket.keys("k")], ["k"])
            self.assertEqual((await bucket.keys(limit=1).page()).items, ["k"])
            async with aclosing(bucket.watch(enable=True)) as feed:
                self.assertIsInstance(await anext(feed), cartwheel.Cursor | cartwheel.Entry)

        self.cancel_everywhere(program)

    def test_probes(self) -> None:
        async def program(db: Client) -> None:
            health = db._transport.prober.health
            states[:] = health.endpoints
            states[0].suspect(time.monotonic(), cooldown=0)
            health.probe(states[1], time.monotonic())
            await db.bucket(self.name).get("k")

        states: list[Any] = []
        self.settings["endpoints"] = self.endpoints
        self.cancel_everywhere(program, lambda: self.assertFalse(any(s.probe_start or s.is_recovering for s in states)))

    def test_tls_and_a_host_name(self) -> None:
        self.settings.update(
            endpoints=setting("TEST_SECURE_ENDPOINT").replace("127.0.0.1", "localhost"),
            tls=setting("TEST_CA_FILE"),
            token=Path(setting("TEST_TOKEN_FILE")).read_text(),
        )
        self.cancel_everywhere(lambda db: db.bucket(self.name).get("k"))
        db = Client(**self.settings)
        value = bytes(range(256)) * 4000
        asyncio.run(db.bucket(self.name).put("k", value))
        self.assertTrue(asyncio.run(use(db, lambda db: db.bucket(self.name).get("k"))) == value)


class ConcurrencyTest(ClusterTest):
    def test_tasks_share_a_client_without_threads(self) -> None:
        async def program(db: Client) -> int:
            counter = db.counter(self.name, "k", w="all")
            async with db.lock(self.name, "job", ttl=3600):
                await asyncio.gather(*[counter.increment() for _ in range(20)])
            return await counter.get()

        with mock.patch("threading.Thread.start", side_effect=AssertionError):
            self.assertEqual(run(self.endpoints, program), 20)


class TurnTest(ScriptedTest):
    def setUp(self) -> None:
        super().setUp()
        mock.patch("cartwheel._asyncio_runtime._MAX_REQUESTS", 1).start()

    def test_calls_and_batches_share_the_connections(self) -> None:
        async def program(db: Client) -> None:
            bucket = db.bucket("b")
            await asyncio.gather(bucket.get("k"), bucket.batch().get("k").execute(), bucket.get("k"))

        self.script = [Scripted(200, [{"key": "k", "status": 200}])] * 3
        run(self.urls[:1], program)
        self.assertEqual(len({request.connection for request in self.received}), 1)

    def test_a_cancelled_call_passes_its_turn_on(self) -> None:
        async def program(db: Client) -> None:
            end_turn = await db._transport.take_turn()
            first, second, third = [asyncio.create_task(db.bucket("b").get("k", 3)) for _ in range(3)]
            await asyncio.sleep(0)
            second.cancel()
            end_turn(True)
            first.cancel()
            self.assertEqual(await third, 3)

        self.script = [MISSING]
        run(self.urls, program)

    def test_a_call_fails_behind_requests_that_are_not_served(self) -> None:
        async def program(db: Client) -> None:
            await db._transport.take_turn()
            with self.assertRaisesRegex(cartwheel.UnavailableError, "was not sent"):
                await db.bucket("b").get("k")

        self.let_time_pass()
        db = Client(self.urls, timeout=0.001)
        for _ in range(2):  # The second loop must not inherit the turn that has never ended.
            asyncio.run(use(db, program))

    def test_the_deadline_ends_the_wait_for_a_turn(self) -> None:
        async def program(db: Client) -> None:
            await db._transport.take_turn()
            with self.assertRaisesRegex(cartwheel.UnavailableError, "deadline"):
                await db.bucket("b").put("k", 1, deadline=0.01)

        self.let_time_pass()
        run(self.urls, program)

    def test_a_lease_does_not_wait_behind_other_calls(self) -> None:
        async def program(db: Client) -> None:
            lease = await db.lock("b", "k", ttl=3600)
            await db._transport.take_turn()
            self.assertTrue(await lease._claim.write())

        self.script = [MISSING, WRITTEN, WRITTEN]
        run(self.urls, program)


class WaitTest(ScriptedTest):
    def cancel_then(self, task: asyncio.Future[Any], respond: Callable[[], Scripted]) -> Callable[[], Scripted]:
        def step() -> Scripted:
            task.get_loop().call_soon_threadsafe(task.cancel)
            return respond()

        return step

    def test_a_cancelled_lock_call_waits_for_its_write_before_it_cleans_up(self) -> None:
        def own_value() -> Scripted:
            return Scripted(200, [{"status": 200, "value": self.received[1].body.decode(), "version": "7"}])

        async def program(db: Client) -> None:
            task = asyncio.create_task(db.lock("b", "k", ttl=3600))
            self.script = [MISSING, self.cancel_then(task, lambda: LOST), LOST, own_value, Scripted(204)]
            await asyncio.wait([task])
            self.assertTrue(task.cancelled())

        run(self.urls, program)
        self.assertEqual([request.method for request in self.received], ["GET", "POST", "POST", "GET", "DELETE"])

    def test_a_lease_is_renewed_without_a_reference_after_its_task_has_ended(self) -> None:
        async def program(db: Client) -> None:
            await asyncio.wait([asyncio.create_task(db.lock("b", "k", ttl=0.1))])
            gc.collect()
            await asyncio.gather(*[task for task in asyncio.all_tasks() if task.get_name() == "cartwheel-lease"])

        self.script = [MISSING, *[WRITTEN] * 3, Scripted(412, "failed", {"X-Cartwheel-Outcome": "not-applied"})]
        run(self.urls, program)
        self.assertEqual([request.method for request in self.received], ["GET", *["POST"] * 4])

    def test_an_unresponsive_cluster_cannot_delay_a_cancellation_for_ever(self) -> None:
        async def program(db: Client) -> None:
            self.script = [MISSING, WRITTEN]
            task = asyncio.create_task((await db.lock("b", "k", ttl=3600)).release())
            self.script = [self.cancel_then(task, self.hang)]
            self.let_time_pass()
            await asyncio.wait([task])
            self.assertTrue(task.cancelled())

        mock.patch("cartwheel._asyncio_runtime._GRACE_PERIOD", 0.01).start()
        run(self.urls, program)

    def test_a_feed_continues_after_a_cancelled_read_and_ends_with_its_client(self) -> None:
        async def program(db: Client) -> None:
            feed = db.bucket("b").watch()
            await anext(feed)
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(feed), 0.001)
            await anext(feed)
            self.assertEqual(await asyncio.gather(anext(feed, "end"), db.close()), ["end", None])

        self.script = [Scripted(200, [{"cursor": "c"}], {"Content-Length": "999"})] * 2
        run(self.urls, program)
        self.assertEqual([request.query["since"] for request in self.received], ["now", "c"])

    def test_data_that_arrived_while_the_loop_was_blocked_is_no_timeout(self) -> None:
        async def program() -> bytes:
            def fire_before_the_poll(_: float, callback: Callable[[], None]) -> mock.Mock:  # as uvloop can
                patch.stop()
                callback()
                return mock.Mock()

            patch = mock.patch.object(asyncio.get_running_loop(), "call_later", fire_before_the_poll)
            patch.start()
            return await AsyncioRuntime().transfer(client, lambda: client.recv(1), "read", TIMEOUT)

        client, server = socket.socketpair()
        with client, server:
            server.send(b"x")
            self.assertEqual(asyncio.run(program()), b"x")

    def test_an_unresponsive_node_times_out(self) -> None:
        self.let_time_pass()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            db = Client(f"http://127.0.0.1:{listener.getsockname()[1]}", timeout=0.01, retries=0)
            self.assertRaisesRegex(cartwheel.UnavailableError, "timed out", asyncio.run, db.bucket("b").get("k"))


class InterfaceTest(unittest.TestCase):
    def test_both_clients_have_the_same_methods_and_arguments(self) -> None:
        def methods(kind: type) -> dict[str, object]:
            members = inspect.getmembers(kind, inspect.isfunction)
            public = [(name, m) for name, m in members if name[0] != "_" and name not in ("aclose", "send", "throw")]
            return {name: inspect.signature(method).parameters for name, method in public}

        for name in cartwheel.asyncio.__all__:
            self.assertEqual(methods(getattr(cartwheel.asyncio, name)), methods(getattr(cartwheel, name)))
        self.assertEqual(inspect.signature(Client), inspect.signature(cartwheel.Client))

    def test_a_blocking_method_does_not_pass_for_its_coroutine(self) -> None:
        for method in (cartwheel.Bucket.get, cartwheel.Batch.put, cartwheel.Client.lock):
            self.assertFalse(inspect.iscoroutinefunction(inspect.unwrap(method)))  # the test of Mock in Python 3.13
            self.assertIs(pickle.loads(pickle.dumps(method)), method)
        self.assertIs(cartwheel.Client.lock.__annotations__["return"], cartwheel.Lease)
