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
from functools import partial
from unittest import mock

from support import LOST, TIMEOUT, Scripted, ScriptedTest, wait_until

import cartwheel
import cartwheel.asyncio

DONE = Scripted(204)
MISSING = Scripted(200, [{"status": 404}])
NOT_READY = Scripted(503, "this node is not ready")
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
                self.assertRaises(expected, self.bucket.delete, "k", context="c")
                self.assertEqual(self.script, [])

    def test_only_the_ids_that_go_out_as_attempt_1_have_the_time_of_that_attempt(self) -> None:
        results = Scripted(200, [{"key": "a", "status": 204}, {"key": "b", "status": 204}])
        self.script = [DONE, results, results]
        batch = self.bucket.batch().put("a", "v").delete("b")
        with mock.patch("time.time_ns", return_value=0xABCDEF * 1_000_000):
            self.bucket.put("k", "v")
            batch.execute()
            batch.put("a", "v").put("b", "v", request_id="f" * 32).execute()

        ids = [self.received[0].headers["X-Cartwheel-Request-Id"]]
        ids += [json.loads(line)["request_id"] for request in self.received[1:] for line in request.body.splitlines()]
        self.assertEqual([each.startswith("000000abcdef8ca79e") for each in ids], [True, True, True, False, False])
        self.assertEqual([len(each) for each in set(ids)], [32] * 5)
        self.assertEqual([request.headers["X-Cartwheel-Attempt"] for request in self.received], ["1", "1", "2"])

    def test_a_write_that_a_plain_key_has_forgotten_is_not_retried(self) -> None:
        for write in [partial(self.bucket.put, "k", "v"), partial(self.bucket.delete, "k")]:
            self.script = [failure(409, "unknown")]
            with self.assertRaises(cartwheel.UnknownOutcomeError) as raised:
                write()
            self.assertTrue(raised.exception.forgotten)

        self.script = [Scripted(200, [{"key": "k", "status": 409, "outcome": "unknown", "code": "outcome_unknown"}])]
        with self.assertRaises(cartwheel.BatchError) as failed:
            self.bucket.batch().put("k", "v", context="c").execute()
        self.assertTrue(failed.exception.results[0].forgotten)
        self.assertEqual(len(self.received), 3)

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
            self.assertRaises(cartwheel.UnknownOutcomeError, self.bucket.delete, "k", context="c")

    def test_the_consistency_of_a_call_replaces_the_quorums_of_its_bucket(self) -> None:
        self.script = [MISSING, MISSING, DONE]
        bucket = self.db.bucket("b", r=1, w=1, sloppy_quorum=True, merge=max)
        bucket.get("k", consistency="quorum")
        bucket.update("k", str, consistency="quorum")
        for request in self.received:
            self.assertEqual(request.query.keys() - {"resolve", "timeout"}, {"consistency"})

    def test_a_truncated_response_is_no_rejection(self) -> None:
        self.script = [Scripted(404, "not f", {"Content-Length": "9", "Connection": "close"}), DONE]
        self.bucket.delete("k", context="c")

    def test_a_write_is_one_request(self) -> None:
        lines = Scripted(200, [{"key": "a", "status": 204}, {"key": "b", "status": 204}])
        self.script = [DONE, DONE, DONE, lines, DONE]

        self.bucket.put("k", 1)
        self.bucket.delete("k")
        self.db.set("b", "k").delete()
        self.bucket.batch().put("a", 1).delete("b").execute()
        self.bucket.put("k", 1, context="")

        expected = [
            "POST /v1/buckets/b/keys/k",
            "DELETE /v1/buckets/b/keys/k",
            "DELETE /v1/types/sets/buckets/b/keys/k",
            "POST /v1/buckets/b/batch",
            "POST /buckets/b/keys/k",
        ]
        self.assertEqual([f"{request.method} {request.path}" for request in self.received], expected)

    def test_an_unknown_outcome_has_the_context_for_the_repeated_write(self) -> None:
        put, delete = partial(self.bucket.put, "k", 1), partial(self.bucket.delete, "k")
        remove = partial(self.db.set("b", "k").remove, "tea")
        receipt = {"X-Cartwheel-Receipt": "consistency=linearizable"}
        for write, script, expected in [
            (put, [LOST, LOST, FOUND], "seen"),
            (put, [LOST, LOST, Scripted(200, [{"status": 404, "context": "none"}])], "none"),
            (put, [LOST, LOST, Scripted(200, [{"status": 409, "context": "both"}])], "both"),
            (put, [LOST, LOST, LOST], ""),
            (put, [LOST, LOST, Scripted(200, FOUND.body, receipt)], None),
            (delete, [LOST, LOST, FOUND], "seen"),
            (delete, [LOST, LOST, NOT_READY], None),
            (partial(put, context="mine"), [LOST, LOST], "mine"),
            (partial(put, if_version=7), [LOST, LOST], None),
            (remove, [Scripted(200, [{"value": [], "context": "seen"}]), LOST, LOST], "seen"),
        ]:
            with self.subTest(write=write, script=script):
                self.script = list(script)
                with self.assertRaisesRegex(cartwheel.UnknownOutcomeError, "context") as caught:
                    write()
                self.assertEqual((caught.exception.context, self.script), (expected, []))

        self.assertEqual((self.received[2].method, self.received[2].query["r"]), ("HEAD", "1"))

    def test_a_batch_reads_the_contexts_of_its_unknown_outcomes_together(self) -> None:
        first_done = Scripted(200, [{"key": "done", "status": 204}])
        found = Scripted(200, [{"key": key, "status": 200, "context": key, "receipt": "n=3"} for key in "ab"])
        for read, expected in [(found, ["a", "b", "mine"]), (LOST, ["", None, "mine"])]:
            self.script = [first_done, LOST, read]
            with self.assertRaises(cartwheel.BatchError) as caught:
                self.bucket.batch().put("done", 1).put("a", 1).delete("b").put("c", 1, context="mine").execute()

            self.assertEqual([error.context for error in caught.exception.results[1:]], expected)
            self.assertEqual([json.loads(line)["key"] for line in self.received[-1].body.splitlines()], ["a", "b"])

    def test_only_an_implied_rule_is_dropped_if_a_node_refuses_it(self) -> None:
        refusal = Scripted(400, 'these parameters have no effect: "resolve".')
        merging = self.db.bucket("b", merge=max)
        for read, response in [
            (lambda: merging.get("k"), FOUND),
            (lambda: merging.batch().get("k").execute(), FOUND),
            (lambda: list(merging.watch(follow=False)), Scripted(200, [{"cursor": "c", "caught_up": True}])),
        ]:
            self.script = [refusal, response]
            read()
            self.assertEqual([request.query.get("resolve") for request in self.received[-2:]], ["siblings", None])

        self.script = [refusal]
        self.assertRaises(cartwheel.RequestError, list, self.db.bucket("b", resolve="siblings").watch())

    def test_a_batch_stops_if_no_node_responds(self) -> None:
        self.script = [Scripted(200, [{"key": "k", "status": 204}]), LOST, LOST]
        with self.assertRaises(cartwheel.BatchError) as caught:
            self.db.bucket("b", type="counters").batch().increment("k").increment("k").increment("k").execute()
        done, sent, unsent = caught.exception.results
        self.assertIsNone(done)
        self.assertIsInstance(sent, cartwheel.UnknownOutcomeError)
        self.assertIsInstance(unsent, cartwheel.UnavailableError)

    def test_a_read_asks_for_json_only_if_the_raw_value_is_not_exact(self) -> None:
        value = Scripted(200, [{"status": 200, "value": "tea"}])
        context = {"X-Cartwheel-Context": "c"}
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
            self.assertRaisesRegex(cartwheel.AuthError, "forbidden", self.bucket.delete, "k", context="c")

    def test_a_token_needs_https_or_loopback(self) -> None:
        for client in (cartwheel.Client, cartwheel.asyncio.Client):
            with self.assertRaisesRegex(ValueError, "unencrypted to http://b.invalid;"):
                client("https://a.invalid,http://b.invalid", token="t")
            with self.assertRaisesRegex(ValueError, "unencrypted"):
                client("http://a.invalid", token="t", allow_insecure_token="false")  # type: ignore[arg-type]

            client("http://a.invalid")
            client("http://a.invalid", token="t", allow_insecure_token=True)
            client("https://a.invalid,http://localhost,http://127.0.0.2,http://[::1]", token="t")

    def test_text_is_sent_in_the_charset_of_its_content_type(self) -> None:
        self.script = [DONE]
        self.bucket.put("k", "é", content_type="text/plain; charset=iso-8859-1")
        self.assertEqual(self.received[0].body, b"\xe9")

    def test_a_ttl_is_not_text(self) -> None:
        self.assertRaisesRegex(TypeError, "number of seconds", self.bucket.put, "k", 1, ttl="1h")

    def test_a_rate_limit_is_observed(self) -> None:
        self.script = [Scripted(429, headers={"Retry-After": "7"}), DONE]
        self.bucket.delete("k", context="c")
        self.assertGreaterEqual(self.sleep.call_args.args[0], 7)

    def test_an_unresponsive_node_times_out(self) -> None:
        self.let_time_pass()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            db = cartwheel.Client(f"http://127.0.0.1:{listener.getsockname()[1]}", timeout=0.01)
            self.assertRaisesRegex(cartwheel.UnavailableError, "timed out", db.bucket("b").get, "k")

    def test_later_calls_avoid_a_failed_node_and_share_a_connection(self) -> None:
        self.script = [LOST, *[DONE, MISSING] * 5]
        for _ in range(5):
            self.bucket.delete("k", context="c")
            self.bucket.get("k")
        self.assertNotEqual(self.received[0].server_port, self.received[1].server_port)
        self.assertEqual(len({request.connection for request in self.received[1:]}), 1)

    def test_a_closed_or_inherited_connection_is_not_reused(self) -> None:
        self.script = [DONE] * 3
        with cartwheel.Client(self.urls[0], timeout=TIMEOUT, retries=0) as db:
            db.bucket("b").delete("k", context="c")
            self.received[0].connection.shutdown(socket.SHUT_RDWR)
            select.select([db._transport.endpoints[0]._idle[0].raw], [], [], TIMEOUT)
            db.bucket("b").delete("k", context="c")
            with mock.patch("os.getpid", return_value=-1):
                db.bucket("b").delete("k", context="c")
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
        self.assertRaises(ValueError, self.bucket.get, "k", deadline=float("nan"))
        self.assertRaises(ValueError, self.bucket.keys, limit=0)
        self.assertRaises(TypeError, self.bucket.declare_index, "age_int")
        for put in (self.bucket.put, self.bucket.batch().put):
            self.assertRaisesRegex(TypeError, "dictionary key 5", put, "k", {"a": [{5: "b"}]})
            self.assertRaises(TypeError, put, "k", 1, meta={"a": 1})
            for meta in ({"a: b": "c"}, {"a": " b"}, {"a": "b\0"}, {"a": "b", "A": "c"}):
                self.assertRaises(ValueError, put, "k", 1, meta=meta)
        self.assertEqual(self.received, [])

    def test_a_batch_retries_a_failed_line_before_the_next_line_of_its_key(self) -> None:
        done = Scripted(200, [{"key": "a", "status": 204}])
        self.script = [Scripted(200, [{"key": "a", "status": 503}, {"key": "b", "status": 204}]), done, done]
        self.db.bucket("b", type="counters").batch().increment("a").delete("a").increment("b").execute()
        first, retry, last = self.received
        self.assertEqual(retry.body.splitlines(), first.body.splitlines()[:1])
        self.assertEqual(json.loads(last.body)["op"], "delete")
        self.assertEqual([request.headers["X-Cartwheel-Attempt"] for request in self.received], ["1", "2", "1"])

    def test_a_batch_keeps_the_results_before_an_invalid_line(self) -> None:
        a, b, c, d = (json.dumps({"key": key, "status": 204}) + "\n" for key in "abcd")
        for invalid in ("{\n", "1\n", f"{c.strip()},{d}"):
            with self.subTest(invalid):
                self.script = [Scripted(200, a + b + invalid), Scripted(200, c + d)]

                self.bucket.batch().put("a", 1).put("b", 1).put("c", 1).put("d", 1).execute()

                self.assertEqual([json.loads(line)["key"] for line in self.received[-1].body.splitlines()], ["c", "d"])

    def test_a_list_reports_the_warnings_of_all_pages(self) -> None:
        self.script = [
            Scripted(200, [{"keys": ["a"], "continuation": "c"}], {"X-Cartwheel-Warning": "early"}),
            Scripted(200, [{"keys": ["b"]}], {"X-Cartwheel-Warning": "late"}),
        ]
        with self.assertLogs("cartwheel") as logs:
            self.assertEqual(list(self.bucket.keys()), ["a", "b"])
        self.assertEqual([record.getMessage() for record in logs.records], ["early", "late"])

    def test_a_list_fails_at_a_late_warning_of_the_previous_release(self) -> None:
        self.script = [Scripted(200, [{"keys": ["a"], "warning": "This request can miss writes and deletes."}])]
        with self.assertRaises(cartwheel.UnavailableError) as raised:
            list(self.bucket.keys())
        self.assertEqual(raised.exception.code, "may_miss_writes")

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

    def test_a_list_asks_only_for_what_it_needs(self) -> None:
        def page(member: str, count: int) -> Scripted:
            item = {"key": "k", "status": 200} if member == "objects" else "k"
            return Scripted(200, [{member: [item] * count, "continuation": "c"}])

        self.script = [page("objects", 10), page("objects", 1), page("keys", 1000), page("keys", 2), page("keys", 1)]

        self.assertEqual(len(list(itertools.islice(self.bucket.entries(), 11))), 11)
        self.assertEqual(len(list(self.bucket.keys(limit=1003))), 1003)

        self.assertEqual([request.query["limit"] for request in self.received], ["10", "1000", "1000", "3", "1"])

    def test_a_page_of_a_partial_query_has_its_gaps(self) -> None:
        self.script = [Scripted(200, [{"keys": ["k"], "gaps": [{"partition": 1, "reason": "n1"}]}])]
        page = self.bucket.query_keys("age_int", 0, partial=True).page()
        self.assertEqual(page, cartwheel.Page(["k"], None, {1: "n1"}))

    def test_a_change_of_indexes_cannot_replace_all_declarations_at_an_old_node(self) -> None:
        self.script = [Scripted(400, "it must be a JSON Pointer")]
        self.assertRaises(cartwheel.RequestError, self.bucket.declare_index, "Age_int", "/age")

        indexes = json.loads(self.received[0].body)["props"]["indexes"]
        self.assertEqual((indexes.pop("age_int"), list(indexes.values())), ("/age", [None]))

    def test_an_unconfirmed_change_of_properties_has_an_unknown_outcome(self) -> None:
        self.script = [Scripted(503, "n2 lacks the change")] * 2
        with self.assertRaisesRegex(cartwheel.UnknownOutcomeError, "repeat it; .*n2 lacks"):
            self.bucket.set_properties({"ttl": 0})

    def test_a_declaration_waits_for_its_index(self) -> None:
        states = [{}, {"age_int": {"state": "building"}}, {"age_int": {"state": "ready"}}]
        self.script = [DONE, *[Scripted(200, [{"indexes": indexes}]) for indexes in states]]
        self.bucket.declare_index("age_int", "/age")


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
        body = [request.body for request in self.received if request.method == "POST"][-1]
        return Scripted(200, [{"status": 200, "value": body.decode(), "version": "8"}])

    def test_a_renewal_with_a_lost_response_keeps_the_lease(self) -> None:
        finished = threading.Event()

        def take_over() -> Scripted:
            finished.set()
            return refused

        refused = failure(412, "not-applied")
        self.script = [MISSING, written(7), LOST, LOST, refused, self.latest_write, take_over, refused, MISSING]
        with self.assertLogs("cartwheel"):
            lease = self.db.lock("b", "k", ttl=0.3)
            self.assertTrue(finished.wait(TIMEOUT))
        self.assertRaises(cartwheel.LeaseLostError, lease.release)
        self.assertEqual(self.received[-3].headers["If-Match"], '"8"')
        self.assertEqual(lease.token, 7)

    def test_a_lease_ends_before_its_lock_expires(self) -> None:
        self.script = [MISSING, written(7), DONE]
        lease = self.db.lock("b", "k", ttl=1000)
        self.clock.return_value = 900
        self.assertTrue(lease.held)
        self.clock.return_value = 901
        self.assertFalse(lease.held)
        self.assertRaises(cartwheel.LeaseLostError, lease.release)

    def test_a_lease_ends_while_its_machine_is_suspended(self) -> None:
        self.script = [MISSING, written(7), DONE]
        lease = self.db.lock("b", "k", ttl=1000)
        with mock.patch("time.time", return_value=time.time() + 901):
            self.assertFalse(lease.held)
        self.assertRaises(cartwheel.LeaseLostError, lease.release)

    def test_a_release_finds_a_renewal_whose_response_was_lost(self) -> None:
        self.script = [MISSING, written(7), failure(412, "not-applied"), self.latest_write, DONE]
        self.db.lock("b", "k", ttl=1000).release()
        self.assertEqual(self.received[-1].headers["If-Match"], '"8"')

    def test_an_acquisition_with_an_unknown_outcome_is_undone(self) -> None:
        self.script = [MISSING, LOST, LOST, self.latest_write, DONE]
        self.assertRaises(cartwheel.UnavailableError, self.db.lock, "b", "k")
        self.assertEqual(self.received[-1].method, "DELETE")

    def test_a_forked_child_does_not_release_the_lock(self) -> None:
        self.script = [MISSING, written(7), DONE]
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
