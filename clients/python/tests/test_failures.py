"""Tests with responses that a real cluster cannot be made to send at the right moment."""

import asyncio
import base64
import gc
import itertools
import json
import pickle
import select
import socket
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from support import LOST, TIMEOUT, Scripted, ScriptedTest, wait_until

import cartwheel

DONE = Scripted(204)
MISSING = Scripted(200, [{"status": 404}])
NOT_READY = Scripted(503, "this node is not ready")
NO_QUORUM = Scripted(503, "R-value unsatisfied: 1/2")
FOUND = Scripted(200, [{"key": "k", "status": 200, "context": "seen", "receipt": "n=3"}])


def failure(status: int, outcome: str) -> Scripted:
    return Scripted(status, "failed", {"X-Cartwheel-Outcome": outcome})


def written(version: int) -> Scripted:
    return Scripted(204, headers={"X-Cartwheel-Version": str(version)})


def with_token(token: str) -> Scripted:
    return Scripted(200, [{"status": 404}], {"X-Cartwheel-Session": token})


class RetryTest(ScriptedTest):
    def test_local_variables_of_a_traceback_hide_the_token(self) -> None:
        db = cartwheel.Client(self.urls, timeout=TIMEOUT, retries=1, token="secret")
        self.addCleanup(db.close)
        self.script = [LOST, LOST]
        report = ""
        try:
            db.bucket("b").put("k", "v", context="")
        except cartwheel.UnknownOutcomeError as error:
            report = "".join(traceback.TracebackException.from_exception(error, capture_locals=True).format())
        self.assertIn("request = ", report)
        self.assertNotIn("secret", report)

    def test_the_error_of_a_write_describes_all_attempts(self) -> None:
        for script, expected in [
            ([NOT_READY, failure(503, "not-applied")], cartwheel.UnavailableError),
            ([Scripted(429), Scripted(429)], cartwheel.UnavailableError),
            ([NOT_READY, Scripted(400)], cartwheel.RequestError),
            ([LOST, failure(412, "not-applied")], cartwheel.ConditionError),
            ([LOST, Scripted(412, "not_present")], cartwheel.UnknownOutcomeError),
            ([LOST, Scripted(401)], cartwheel.UnknownOutcomeError),
            ([NOT_READY, LOST], cartwheel.UnknownOutcomeError),
            ([Scripted(502, from_node=False), NOT_READY], cartwheel.UnknownOutcomeError),
            ([failure(503, "unknown"), failure(503, "not-applied")], cartwheel.UnknownOutcomeError),
        ]:
            with self.subTest(script=script):
                self.script = list(script)
                self.assertRaises(expected, self.bucket.delete, "k", context="")
                self.assertEqual(self.script, [])

    def test_the_error_names_a_proxy_that_touches_escaped_slashes(self) -> None:
        for response in [
            Scripted(404, "no route", {"X-Cartwheel-Error-Code": "unknown_route"}),
            Scripted(404, "there is no such resource"),
            Scripted(307, from_node=False),
            Scripted(404, from_node=False),
        ]:
            for key in ("app/db", "app%2Fdb"):
                with self.subTest(response=response, key=key):
                    self.script = [response, response]
                    with self.assertRaises(cartwheel.CartwheelError) as caught:
                        self.bucket.get(key)
                    self.assertEqual("no proxy decodes" in str(caught.exception), "/" in key)

    def test_a_forgotten_write_is_not_repeated(self) -> None:
        self.script = [failure(409, "unknown")]
        with self.assertRaises(cartwheel.UnknownOutcomeError) as caught:
            self.bucket.delete("k", request_id="mine")
        error = pickle.loads(pickle.dumps(caught.exception))
        self.assertEqual((error.forgotten, error.request_id), (True, "mine"))
        self.assertNotIn("X-Cartwheel-Attempt", self.received[0].headers)

    def test_the_response_of_another_server_is_no_result(self) -> None:
        for status, body in [(404, "not found"), (200, "{}"), (204, ""), (302, "")]:
            self.script = [Scripted(status, body, from_node=False)] * 2
            self.assertRaises(cartwheel.UnknownOutcomeError, self.bucket.delete, "k", context="")

    def test_the_consistency_of_a_call_replaces_the_quorums_of_its_bucket(self) -> None:
        self.script = [MISSING, MISSING, DONE]
        bucket = self.db.bucket("b", r=1, w=1, sloppy_quorum=True)
        bucket.get("k", consistency="quorum")
        bucket.update("k", str, consistency="quorum")
        for request in self.received:
            self.assertEqual(request.query.keys() - {"format", "timeout"}, {"consistency"})

    def test_a_truncated_response_is_no_rejection(self) -> None:
        self.script = [Scripted(404, "not f", {"Content-Length": "9", "Connection": "close"}), DONE]
        self.bucket.delete("k", context="")

    def test_a_put_needs_no_read_quorum(self) -> None:
        line_done = Scripted(200, [{"key": "k", "status": 204}])
        for second_read, context in [([FOUND], "seen"), ([NO_QUORUM, NO_QUORUM], None)]:
            reads = [NO_QUORUM, NO_QUORUM, *second_read]
            self.script = [*reads, DONE, *reads, line_done]
            self.bucket.put("k", 1, w=1)
            self.assertEqual(self.received[-2].query["r"], "1")
            self.assertEqual(self.received[-1].headers.get("X-Riak-Vclock"), context)
            self.bucket.batch(w=1).put("k", 1).execute()
            self.assertEqual(self.received[-2].query["r"], "1")
            self.assertEqual(json.loads(self.received[-1].body).get("context"), context)

    def test_a_put_is_not_sent_if_no_node_responds_to_its_read(self) -> None:
        self.script = [LOST] * 4
        self.assertRaises(cartwheel.UnavailableError, self.bucket.put, "k", 1)
        self.assertRaises(cartwheel.BatchError, self.bucket.batch().put("k", 1).execute)
        self.assertEqual(len(self.received), 4)

    def test_a_delete_sends_the_context_of_its_read(self) -> None:
        self.script = [FOUND, DONE]
        self.bucket.delete("k")
        self.assertEqual(self.received[-1].headers["X-Riak-Vclock"], "seen")

    def test_an_unknown_outcome_has_the_context_for_the_repeated_write(self) -> None:
        self.script = [FOUND, LOST, LOST] * 3
        for write in (lambda: self.bucket.put("k", 1), lambda: self.db.set("b", "k").remove("tea")):
            with self.assertRaisesRegex(cartwheel.UnknownOutcomeError, "context") as caught:
                write()
            self.assertEqual(caught.exception.context, "seen")
        with self.assertRaises(cartwheel.BatchError) as failed:
            self.bucket.batch().put("k", 1).execute()
        self.assertEqual(failed.exception.results[0].context, "seen")

    def test_a_batch_stops_if_no_node_responds(self) -> None:
        self.script = [Scripted(200, [{"key": "k", "status": 204}]), LOST, LOST]
        with self.assertRaises(cartwheel.BatchError) as caught:
            self.bucket.batch().increment("k").increment("k").increment("k").execute()
        done, sent, unsent = caught.exception.results
        self.assertIsNone(done)
        self.assertIsInstance(sent, cartwheel.UnknownOutcomeError)
        self.assertIsInstance(unsent, cartwheel.UnavailableError)

    def test_a_put_reads_again_after_too_many_siblings(self) -> None:
        full = Scripted(409, "the object has too many siblings; read it")
        self.script = [MISSING, full, FOUND, DONE]
        self.bucket.put("k", 1)
        self.assertEqual(self.received[-1].headers["X-Riak-Vclock"], "seen")
        full_line = Scripted(200, [{"key": "k", "status": 409, "code": "too_many_siblings"}])
        self.script = [FOUND, full_line, FOUND, Scripted(200, [{"key": "k", "status": 204}])]
        self.bucket.batch().put("k", 1).execute()
        self.script += [*[FOUND, full] * 10, full, FOUND, LOST, full]
        self.assertRaisesRegex(cartwheel.RequestError, "siblings", self.bucket.put, "k", 1)
        self.assertRaisesRegex(cartwheel.RequestError, "siblings", self.bucket.put, "k", 1, context="")
        self.assertRaises(cartwheel.UnknownOutcomeError, self.bucket.put, "k", 1)

    def test_the_code_of_an_error_takes_precedence_over_its_message(self) -> None:
        full = Scripted(409, "reworded", {"X-Cartwheel-Error-Code": "too_many_siblings"})
        quoting = Scripted(200, [{"key": "k", "status": 409, "code": "wrong_data_type", "error": "too many siblings"}])
        self.script = [MISSING, full, FOUND, DONE, FOUND, quoting]
        self.bucket.put("k", 1)
        with self.assertRaises(cartwheel.BatchError) as caught:
            self.bucket.batch().put("k", 1).execute()
        self.assertEqual(caught.exception.results[0].code, "wrong_data_type")

    def test_a_read_asks_for_json_only_if_the_raw_value_is_not_exact(self) -> None:
        value = Scripted(200, [{"status": 200, "value": "tea"}])
        context = {"X-Riak-Vclock": "c"}
        for first in [
            [],
            [Scripted(200, "x", {**context, "Content-Encoding": "gzip"})],
            [Scripted(200, "x")],
            [Scripted(502, "the headers are too large", from_node=False)],
            [Scripted(404, "a proxy's own page", from_node=False)],
        ]:
            self.script = [*first, value]
            self.assertEqual(self.bucket.get("k"), b"tea")
            self.assertEqual("format" in self.received[-1].query, bool(first))

    def test_a_rejection_may_have_any_json_body(self) -> None:
        for body in ('"forbidden"', "forbidden"):
            self.script = [Scripted(403, body, {"Content-Type": "application/json"}, from_node=False)]
            self.assertRaisesRegex(cartwheel.AuthError, "forbidden", self.bucket.delete, "k", context="")

    def test_a_token_for_a_remote_http_endpoint_causes_one_warning(self) -> None:
        for urls, token, count in [
            ("http://a.invalid,http://b.invalid", "t", 1),
            ("http://a.invalid", None, 0),
            ("https://a.invalid,http://localhost,http://127.0.0.2,http://[::1]", "t", 0),
        ]:
            warnings: list[str] = []
            cartwheel.Client(urls, token=token, on_warning=warnings.append)
            self.assertEqual(len(warnings), count)

    def test_a_rate_limit_is_observed(self) -> None:
        self.script = [Scripted(429, headers={"Retry-After": "7"}), DONE]
        self.bucket.delete("k", context="")
        self.assertGreaterEqual(self.sleep.call_args.args[0], 7)

    def test_an_unresponsive_node_times_out(self) -> None:
        self.let_time_pass()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            db = cartwheel.Client(f"http://127.0.0.1:{listener.getsockname()[1]}", timeout=0.01)
            self.assertRaisesRegex(cartwheel.UnavailableError, "timed out", db.bucket("b").get, "k")

    def test_later_calls_avoid_a_failed_node_and_share_a_connection(self) -> None:
        self.script = [LOST, *[DONE, MISSING] * 5]
        for _ in range(5):
            self.bucket.delete("k", context="")
            self.bucket.get("k")
        self.assertNotEqual(self.received[0].server_port, self.received[1].server_port)
        self.assertEqual(len({request.connection for request in self.received[1:]}), 1)

    def test_a_closed_or_inherited_connection_is_not_reused(self) -> None:
        self.script = [DONE] * 3
        with cartwheel.Client(self.urls[0], timeout=TIMEOUT, retries=0) as db:
            db.bucket("b").delete("k", context="")
            self.received[0].connection.shutdown(socket.SHUT_RDWR)
            select.select([db._transport.endpoints[0]._idle[0].raw], [], [], TIMEOUT)
            db.bucket("b").delete("k", context="")
            with mock.patch("os.getpid", return_value=-1):
                db.bucket("b").delete("k", context="")
        self.assertEqual(len({request.connection for request in self.received}), 3)

    def test_invalid_arguments_send_nothing(self) -> None:
        self.assertRaises(ValueError, self.bucket.delete, "")
        self.assertRaises(ValueError, self.bucket.delete, "k", context="a\r\nb: c")
        self.assertRaises(ValueError, self.bucket.put, "k", 1, ttl=0)
        self.assertRaises(ValueError, self.bucket.batch().get, "\udcff")
        self.assertRaises(ValueError, cartwheel.Client, "127.0.0.1")
        self.assertRaises(ValueError, self.db.session, "s1.WzFd")
        self.assertRaises(TypeError, self.bucket.put, "k", None)
        self.assertRaises(TypeError, self.bucket.put, "k", 1, if_missing=True)
        self.assertEqual(self.received, [])

    def test_a_batch_retries_a_failed_line_before_the_next_line_of_its_key(self) -> None:
        done = Scripted(200, [{"key": "a", "status": 204}])
        self.script = [Scripted(200, [{"key": "a", "status": 503}, {"key": "b", "status": 204}]), done, done]
        self.bucket.batch().increment("a").delete("a").increment("b").execute()
        first, retry, last = self.received
        self.assertEqual(retry.body.splitlines(), first.body.splitlines()[:1])
        self.assertEqual(json.loads(last.body)["op"], "delete")
        self.assertEqual([request.headers["X-Cartwheel-Attempt"] for request in self.received], ["1", "2", "1"])

    def test_a_list_reports_the_warnings_in_its_header_and_body(self) -> None:
        self.script = [
            Scripted(200, [{"keys": ["a"], "continuation": "c"}], {"X-Cartwheel-Warning": "early"}),
            Scripted(200, [{"keys": ["b"], "warning": "late"}]),
        ]
        with self.assertLogs("cartwheel") as logs:
            self.assertEqual(list(self.bucket.keys()), ["a", "b"])
        self.assertEqual([record.getMessage() for record in logs.records], ["early", "late"])

    def test_a_partial_query_ends_with_the_gaps_of_all_pages(self) -> None:
        hit = {"key": "k", "status": 200}
        self.script = [
            Scripted(200, [{"objects": [], "gaps": [{"partition": 1, "reason": "n1"}], "continuation": "c"}]),
            Scripted(200, [{"objects": [hit], "gaps": [{"partition": 2, "reason": "n2"}]}]),
        ]
        entries = self.bucket.query("age_int", 0, partial=True)
        self.assertEqual(next(entries).key, "k")
        with self.assertRaises(cartwheel.PartialResultError) as caught:
            next(entries)
        self.assertEqual(caught.exception.gaps, {1: "n1", 2: "n2"})
        self.assertEqual(self.received[1].query["partial"], "true")

    def test_a_query_of_an_unknown_index_raises_on_its_first_page(self) -> None:
        older = {"X-Cartwheel-Warning": 'no value has an index header of that name. Did you mean "age_bin"?'}
        newer = {"X-Cartwheel-Warning": "Any text.", "X-Cartwheel-Error-Code": "unknown_index"}
        for headers in (older, newer):
            self.script = [Scripted(200, [{"objects": []}], headers)]
            with self.assertRaises(cartwheel.RequestError) as caught:
                list(self.bucket.query("age_int", 0))
            self.assertEqual(caught.exception.status, 400)
        self.script = [Scripted(200, [{"objects": [], "continuation": "c"}]), Scripted(200, [{"objects": []}], older)]
        self.assertEqual(list(self.bucket.query("age_int", 0)), [])


class SessionTest(ScriptedTest):
    def sent_tokens(self) -> list[str]:
        return [request.headers["X-Cartwheel-Session"] for request in self.received]

    def test_the_tokens_of_concurrent_calls_are_kept_and_exported(self) -> None:
        session = self.db.session()

        def overtake() -> Scripted:
            session.bucket("b").get("k")
            return with_token("slow")

        self.script = [overtake, with_token("fast"), with_token("both"), with_token("both")]
        session.bucket("b").get("k")
        imported = self.db.session(session.export())
        imported.bucket("b").get("k")
        imported.bucket("b").get("k")
        self.assertEqual(self.sent_tokens(), ["new", "new", "fast,slow", "both"])

    def test_too_many_tokens_are_combined(self) -> None:
        keys = [{"k": "/buckets/b/keys/k", "t": list("123456789"), "e": int(time.time()) + 300}]
        self.script = [with_token("eight"), with_token("nine")]
        self.db.session("s1." + base64.urlsafe_b64encode(json.dumps(keys).encode()).decode()).bucket("b").get("k")
        self.assertEqual(self.sent_tokens(), ["1,2,3,4,5,6,7,8", "eight,9"])

    def test_a_node_that_ignores_the_session_is_not_believed(self) -> None:
        self.script = [MISSING, MISSING]
        self.assertRaises(cartwheel.UnavailableError, self.db.session().bucket("b").get, "k")


class FeedTest(ScriptedTest):
    def test_a_feed_continues_from_its_cursor_after_a_long_outage(self) -> None:
        gone = Scripted(200, [{"error": "trimmed", "status": 410}])
        self.script = [Scripted(200, '{"cursor":"c"}\n{"key":"trunc'), LOST, NOT_READY, LOST, LOST, gone]
        with self.assertLogs("cartwheel"):
            self.assertRaises(cartwheel.FeedGoneError, list, self.bucket.watch(enable=True))
        sent = [(request.method, request.query["since"]) for request in self.received]
        self.assertEqual(sent, [("POST", "now"), *[("GET", "c")] * 5])

    def test_a_feed_that_has_not_caught_up_is_not_complete(self) -> None:
        self.script = [Scripted(200, [{"cursor": "c"}])] * 2
        self.assertRaises(cartwheel.UnavailableError, list, self.bucket.watch(follow=False))

    def test_a_feed_cannot_continue_without_a_cursor(self) -> None:
        self.script = [Scripted(200, [{"key": "k", "status": 200}])]
        self.assertRaises(cartwheel.FeedGoneError, list, self.bucket.watch("all"))

    def test_another_thread_ends_a_waiting_feed(self) -> None:
        for close in (lambda feed: feed.close(), lambda _: self.db.close()):
            self.script = [self.hang]
            feed = self.bucket.watch()
            with ThreadPoolExecutor(1) as pool:
                events = pool.submit(list, feed)
                wait_until(lambda: not self.script)
                close(feed)
                self.assertEqual(events.result(TIMEOUT), [])

    def test_closing_the_client_does_not_truncate_a_finite_feed(self) -> None:
        self.script = [Scripted(200, [{"cursor": "c"}, {"cursor": "d", "caught_up": True}])]
        feed = self.bucket.watch(follow=False)
        next(feed)
        self.db.close()
        self.assertEqual([cursor.position for cursor in feed], ["d"])

    def test_a_dropped_feed_closes_its_connection(self) -> None:
        self.script = [LOST, Scripted(200, [{"cursor": "c"}], {"Content-Length": "999"})]
        feed = self.bucket.watch()
        next(feed)
        sock = feed._inner._response._connection.raw
        del feed
        self.assertEqual(sock.fileno(), -1)

    def test_a_blocked_feed_moves_to_another_node(self) -> None:
        blocked = Scripted(200, [{"cursor": "c", "waiting": "n2 is down"}] * 10)
        self.script = [blocked, Scripted(200, [{"cursor": "d", "caught_up": True}])]
        with mock.patch("cartwheel._feed.time", monotonic=itertools.count(step=10).__next__):
            self.assertEqual([cursor.position for cursor in self.bucket.watch(follow=False)], ["c", "c", "d"])
        self.assertNotEqual(self.received[0].server_port, self.received[1].server_port)


class LockTest(ScriptedTest):
    def latest_write(self) -> Scripted:
        body = [request.body for request in self.received if request.method == "PUT"][-1]
        return Scripted(200, [{"status": 200, "value": body.decode(), "version": "8"}])

    def test_a_renewal_with_a_lost_response_keeps_the_lease(self) -> None:
        finished = threading.Event()

        def take_over() -> Scripted:
            finished.set()
            return refused

        refused = failure(412, "not-applied")
        self.script = [MISSING, written(7), LOST, LOST, refused, self.latest_write, take_over, MISSING]
        with self.assertLogs("cartwheel"):
            lease = self.db.lock("b", "k", ttl=0.3)
            self.assertTrue(finished.wait(TIMEOUT))
        self.assertRaises(cartwheel.LeaseLostError, lease.release)
        self.assertEqual(self.received[-2].headers["If-Match"], '"8"')
        self.assertEqual(lease.token, 7)

    def test_a_lease_ends_before_its_lock_expires(self) -> None:
        self.script = [MISSING, written(7), self.latest_write, DONE]
        lease = self.db.lock("b", "k", ttl=1000)
        self.clock.return_value = 900
        self.assertTrue(lease.held)
        self.clock.return_value = 901
        self.assertFalse(lease.held)
        self.assertRaises(cartwheel.LeaseLostError, lease.release)

    def test_an_acquisition_with_an_unknown_outcome_is_undone(self) -> None:
        self.script = [MISSING, LOST, LOST, self.latest_write, DONE]
        self.assertRaises(cartwheel.UnavailableError, self.db.lock, "b", "k")
        self.assertEqual(self.received[-1].method, "DELETE")

    def test_a_forked_child_does_not_release_the_lock(self) -> None:
        self.script = [MISSING, written(7), self.latest_write, DONE]
        with self.db.lock("b", "k", ttl=1000) as lease, mock.patch("os.getpid", return_value=-1):
            self.assertFalse(lease.held)
            lease.release()
            self.assertEqual(len(self.received), 2)

    def test_the_lease_of_a_cancelled_call_in_a_thread_is_not_renewed(self) -> None:
        is_cancelled = threading.Event()

        async def cancel(pool: ThreadPoolExecutor) -> None:
            call = asyncio.get_running_loop().run_in_executor(pool, lambda: self.db.lock("b", "k", ttl=0.1))
            wait_until(lambda: self.received)
            call.cancel()

        self.script = [lambda: is_cancelled.wait(TIMEOUT) and MISSING, *[written(7)] * 10_000]
        with ThreadPoolExecutor(1) as pool, self.assertLogs("cartwheel") as logs:
            asyncio.run(cancel(pool))
            is_cancelled.set()
            wait_until(lambda: logs.output)
        self.assertIn("cancelled", logs.output[0])
        self.script.clear()

    def test_a_lease_is_renewed_without_a_reference_after_its_caller_has_ended(self) -> None:
        def lock() -> cartwheel.Lease:
            return self.db.lock("b", "k", ttl=0.1)

        def in_thread() -> None:
            thread = threading.Thread(target=lock)
            thread.start()
            thread.join()

        def in_pool() -> None:
            with ThreadPoolExecutor(1) as pool:
                pool.submit(lock)

        def in_awaited_job() -> None:
            asyncio.run(asyncio.to_thread(lock))

        def in_cancelled_job(job: Callable[[], object]) -> None:
            async def cancel() -> None:
                call = asyncio.get_running_loop().run_in_executor(None, job)
                wait_until(lambda: self.received)
                call.cancel()

            asyncio.run(cancel())

        def in_cancelled_job_that_uses_the_lock() -> None:
            in_cancelled_job(lambda: lock().token)

        def in_cancelled_job_that_stores_the_lease() -> None:
            leases = []
            self.addCleanup(leases.clear)
            in_cancelled_job(lambda: leases.append(lock()) or leases[0])

        for acquire in (
            in_thread,
            in_pool,
            in_awaited_job,
            in_cancelled_job_that_uses_the_lock,
            in_cancelled_job_that_stores_the_lease,
        ):
            with self.subTest(acquire.__name__), self.assertLogs("cartwheel") as logs:
                self.received.clear()
                self.script = [MISSING, *[written(7)] * 10_000]
                acquire()
                gc.collect()
                self.script[:] = [written(8), written(9), failure(412, "not-applied")]
                wait_until(lambda: "cartwheel-lease" not in [thread.name for thread in threading.enumerate()])
                self.assertEqual(self.script, [])
                self.assertEqual(["was lost" in line for line in logs.output], [True])

    def test_an_older_reservation_goes_first(self) -> None:
        self.script = [Scripted(200, [{"status": 200, "value": "2001-01-01T00:00:00.000000Z other"}])]
        self.assertRaises(cartwheel.LockedError, self.db.lock, "b", "k", wait=0)
