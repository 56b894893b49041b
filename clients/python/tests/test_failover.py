"""Tests of the rules for slow endpoints, mostly with a simulated clock."""

import gc
import itertools
import pickle
import socket
import time
import unittest
import weakref
from collections.abc import Callable, Iterable
from typing import Any
from unittest import mock

from support import LOST, TIMEOUT, Scripted, ScriptedTest, wait_until

import cartwheel
from cartwheel._bucket import Bucket
from cartwheel._endpoint import Endpoint
from cartwheel._entry import PLAIN
from cartwheel._health import EndpointState, Health
from cartwheel._http import ResponseReader
from cartwheel._latency import Budget
from cartwheel._protocol import Reply, Request
from cartwheel._retry import Attempt, _allows_speculation
from cartwheel._runtime import BlockingRuntime, run
from cartwheel._socket import Connection, Limits

DONE = Scripted(204)
MISSING = Scripted(200, [{"status": 404}])


class PolicyTest(unittest.TestCase):
    def setUp(self) -> None:
        self.now = 1.0
        self.recovering: list[EndpointState] = []
        self.health = Health(
            3, lambda h, e: h.finish_probe(e, self.now, self.now, True), lambda _, e: self.recovering.append(e)
        )
        self.run_reads(400, lambda _: 0.002)

    def test_slow_probe_displaces_an_earlier_slow_endpoint(self) -> None:
        for slow in self.health.endpoints[:2]:
            self.health.finish_probe(slow, self.now - 0.4, self.now, True)
            self.assertEqual([e for e in self.health.endpoints if not e.is_healthy], [slow])

    def run_reads(self, count: int, latency_at: Callable[[int], float], size: int = 1) -> list[int]:
        """Return the endpoint of every request."""
        used = []
        for _ in range(count):
            attempt: Attempt | None = Attempt(self.health, 3, self.now)
            while attempt:
                used.append(attempt.endpoint.index)
                attempt.start(Request("GET", "", bucket_path="/buckets/b"), 10, self.now)
                end = self.now + latency_at(attempt.endpoint.index)
                self.now = min(end, attempt.check_at)
                is_abandoned = self.now < end and attempt.check(self.now)
                if not is_abandoned:
                    self.now = end
                    attempt.record_header(200, "n=3", end)
                    attempt.record_reply(Reply("", 200), size, end)
                attempt.stop()
                attempt = attempt.next(self.now) if is_abandoned else None
        return used

    def test_a_slow_node_that_passes_probes_is_avoided_until_its_recovery(self) -> None:
        used = self.run_reads(3000, lambda endpoint: 0.002 if endpoint else 1)
        self.assertEqual((len(used), used.count(0)), (3003, 3))
        [slow] = self.recovering
        slow.finish_recovery(slow.suspect_since, True, self.now)
        self.assertIn(0, self.run_reads(3, lambda _: 0.002))

    def test_large_values_make_no_endpoint_suspect_and_keep_the_budget(self) -> None:
        self.assertLessEqual(len(self.run_reads(1000, lambda _: 0.1, size=1 << 20)), 1032)
        self.assertTrue(all(endpoint.is_healthy for endpoint in self.health.endpoints))

    def test_an_overload_leaves_most_endpoints_in_use(self) -> None:
        used = self.run_reads(1000, lambda _: 0.1)
        self.assertLessEqual(len(used), 1032)
        self.assertGreaterEqual(len(set(used[-10:])), 2)

    def test_the_budget_has_a_reserve(self) -> None:
        budget = Budget()
        self.assertEqual([sum(budget.spend(reserve) for _ in range(99)) for reserve in (False, True)], [10, 10])

    def test_the_timeout_limits_a_trickled_response(self) -> None:
        connection = Connection(BlockingRuntime(), mock.Mock(recv=lambda _: b"H"), Limits(deadline=10))
        with mock.patch("cartwheel._socket.time", monotonic=itertools.count().__next__):
            self.assertRaises(TimeoutError, run, ResponseReader(connection).read_head("GET"))


def head(size: int) -> bytes:
    return b"HTTP/1.1 200 OK\r\nX-Cartwheel-Receipt: n=3\r\nX-Cartwheel-Context: c\r\nContent-Length: %d\r\n\r\n" % size


class DownloadTest(unittest.TestCase):
    """Each read from the socket takes one second of a simulated clock."""

    def download(self, pieces: Iterable[bytes], client: Any = None, **options: Any) -> tuple[int | None, int]:
        """Return the size of the value, or None after a timeout, and the seconds that the attempt has taken."""
        clock = mock.Mock(return_value=0)
        remaining = iter(pieces)

        def receive(*_: object) -> bytes:
            clock.return_value += 1
            if piece := next(remaining, None):
                return piece
            raise TimeoutError("timed out")

        def receive_into(buffer: memoryview) -> int:
            piece = receive()
            buffer[: len(piece)] = piece
            return len(piece)

        sock = mock.Mock(send=len, recv=receive, recv_into=receive_into)
        transport = (client or cartwheel.Client(retries=0, **options))._transport
        with mock.patch("time.monotonic", clock), mock.patch.object(Endpoint, "_dial", return_value=sock):
            try:
                return len(run(Bucket(transport, "/buckets/b", PLAIN, {}).get("k"))), clock()
            except cartwheel.UnavailableError:
                return None, clock()

    def test_only_the_default_timeout_lets_a_steady_download_finish(self) -> None:
        pieces = [head(200_000), *[bytes(2000)] * 100]
        self.assertEqual(self.download(pieces), (200_000, 101))
        self.assertEqual(self.download(pieces, pickle.loads(pickle.dumps(cartwheel.Client()))), (200_000, 101))
        self.assertEqual(self.download(pieces, timeout=10), (None, 12))

    def test_the_attempts_of_a_lock_keep_their_limit(self) -> None:
        client = cartwheel.Client(retries=0)
        client._transport = client._transport.with_timeout_at_most(15)
        self.assertEqual(self.download([head(200_000), *[bytes(2000)] * 100], client), (None, 12))

    def test_a_download_that_stops_or_trickles_times_out(self) -> None:
        self.assertEqual(self.download([head(10**6), *[bytes(16384)] * 20]), (None, 21 + 12))
        self.assertEqual(self.download([head(10**6), *[b"x"] * 100]), (None, 12))

    def test_an_endless_response_ends_after_an_hour(self) -> None:
        informational = b"HTTP/1.1 103 Early Hints\r\nLink: " + b"x" * 2000 + b"\r\n\r\n"
        self.assertEqual(self.download([informational] * 4000), (None, 3600))


class FailoverTest(ScriptedTest):
    def test_a_late_read_moves_to_another_node(self) -> None:
        def hang() -> Scripted:
            self.clock.return_value += 0.002
            self.has_ended.wait(TIMEOUT)
            return Scripted(400)

        self.script = [hang, MISSING]
        mock.patch.object(Health, "late_after", return_value=0.001).start()
        self.assertIsNone(self.bucket.get("k"))
        self.assertNotEqual(self.received[0].server_port, self.received[1].server_port)

    def test_only_a_put_with_a_context_has_a_speculative_retry(self) -> None:
        self.script = [DONE] * 4
        self.bucket.put("k", 1)  # The receipt shows that the bucket keeps siblings.
        transport = self.db._transport
        for context, is_allowed in [("c", True), ("", True), (None, False)]:
            with mock.patch.object(Attempt, "start", autospec=True, side_effect=Attempt.start) as start:
                self.bucket.put("k", 1, context=context)
            self.assertEqual(_allows_speculation(start.call_args.args[1], transport.prober.health), is_allowed)

    def test_a_retry_uses_a_new_connection(self) -> None:
        self.script = [DONE, DONE, LOST, DONE]
        for _ in range(3):
            self.bucket.delete("k")
        self.assertEqual(len({request.connection for request in self.received}), 3)

    def test_probes_end_a_suspicion(self) -> None:
        suspect = self.db._transport.prober.health.endpoints[0]
        suspect.suspect(time.monotonic(), cooldown=0)
        self.script = [MISSING]
        self.bucket.get("k")
        wait_until(lambda: suspect.is_healthy)

    def probe_fails(self, db: cartwheel.Client) -> bool:
        health = db._transport.prober.health
        state = health.endpoints[0]
        health.probe(state, time.monotonic())
        wait_until(lambda: state.probe_start is None)
        return state.unresponsive_at > 0

    def test_a_pause_of_the_client_does_not_fail_a_probe(self) -> None:
        def connect_and_pause(sock: socket.socket, address: tuple[str, int]) -> None:
            connect(sock, address)
            self.clock.return_value += 3
            self.let_time_pass()

        connect = socket.socket.connect
        mock.patch("socket.socket.connect", connect_and_pause).start()
        self.assertFalse(self.probe_fails(self.db))

    def test_an_unresponsive_node_fails_a_probe(self) -> None:
        self.clock.side_effect = itertools.count(1, 0.49).__next__
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.assertTrue(self.probe_fails(cartwheel.Client(f"http://127.0.0.1:{listener.getsockname()[1]}")))

    def test_a_dead_address_fails_a_probe_although_the_next_address_refuses(self) -> None:
        def time_out_or_refuse(sock: socket.socket, _address: tuple[str, int]) -> None:
            if next(is_first_address):
                self.clock.return_value += sock.gettimeout()
                raise TimeoutError("timed out")
            raise ConnectionRefusedError

        is_first_address = itertools.cycle([True, False])
        resolve = socket.getaddrinfo
        mock.patch("socket.getaddrinfo", lambda *arguments: 2 * resolve(*arguments)).start()
        mock.patch("socket.socket.connect", time_out_or_refuse).start()

        self.assertTrue(self.probe_fails(self.db))

    def test_a_forked_child_does_not_wait_for_the_probes_of_its_parent(self) -> None:
        prober = cartwheel.Client(self.urls)._transport.prober
        prober.health.endpoints[0].probe_start = time.monotonic()
        with mock.patch("os.getpid", return_value=-1):
            self.assertTrue(prober.health.endpoints[0].is_healthy)

    def test_a_dead_address_leaves_time_for_the_next_address(self) -> None:
        def connect_unless_first(sock: socket.socket, address: tuple[str, int]) -> None:
            if self.clock.return_value == 0:
                self.clock.return_value = sock.gettimeout()
                raise TimeoutError("timed out")
            connect(sock, address)

        connect, resolve = socket.socket.connect, socket.getaddrinfo
        self.clock.return_value = 0
        mock.patch("socket.getaddrinfo", lambda *arguments: 2 * resolve(*arguments)).start()
        mock.patch("socket.socket.connect", connect_unless_first).start()
        self.script = [MISSING]
        with cartwheel.Client(self.urls[:1], timeout=TIMEOUT, retries=0) as db:
            self.assertIsNone(db.bucket("b").get("k"))

    def test_a_slow_address_gets_more_time_although_the_next_address_refuses(self) -> None:
        def connect_after_errors(sock: socket.socket, address: tuple[str, int]) -> None:
            if errors:
                raise errors.pop(0)
            connect(sock, address)

        errors = [TimeoutError("timed out"), ConnectionRefusedError()]
        connect, resolve = socket.socket.connect, socket.getaddrinfo
        mock.patch("socket.getaddrinfo", lambda *arguments: 2 * resolve(*arguments)).start()
        mock.patch("socket.socket.connect", connect_after_errors).start()
        self.script = [MISSING]
        with cartwheel.Client(self.urls, timeout=TIMEOUT, retries=0) as db:
            self.assertIsNone(db.bucket("b").get("k"))

    def test_a_dropped_client_frees_its_connections_without_the_garbage_collector(self) -> None:
        gc.disable()
        self.addCleanup(gc.enable)
        self.script = [MISSING]
        db = cartwheel.Client(self.urls[:1], timeout=TIMEOUT)
        db.bucket("b").get("k")
        connection = db._transport.endpoints[0]._idle[0]
        reference = weakref.ref(connection)
        del db, connection
        self.assertIsNone(reference())
