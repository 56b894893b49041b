"""Tests of each feature against a healthy cluster."""

import pickle
import ssl
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta, timezone
from http.client import HTTPConnection
from pathlib import Path

from support import TIMEOUT, ClusterTest, setting, wait_until

import cartwheel

KEYS = ["a/b", "a+b c", "%41", "?#&=", ".", "..", "\x00\r\n", "é😀", "\udcff"]
VALUES = ["", "é\n", "1", b"", b"\xff\x00", b"text", 0, False, [], 2**70, {"a": [None, 1.5]}]


@dataclass
class User:
    name: str
    age: int


class ValueTest(ClusterTest):
    def test_each_put_replaces_the_value_and_keeps_its_type(self) -> None:
        for bucket in (self.bucket, self.consistent):
            for value in VALUES:
                bucket.put("k", value)
                self.assertEqual(repr(bucket.get("k", "missing")), repr(value))
                bucket.batch().put("b", value).execute()
                self.assertEqual(repr(bucket.get("b", "missing")), repr(value))

    def test_names_may_have_any_character(self) -> None:
        name = self.name + "/+ %é"
        bucket = self.db.bucket(name)
        for number, key in enumerate(KEYS):
            bucket.put(key, number)
        self.assertEqual([bucket.get(key) for key in KEYS], list(range(len(KEYS))))
        self.assertCountEqual(bucket.keys(), KEYS)
        self.assertCountEqual([entry.key for entry in bucket.entries()], KEYS)
        self.assertEqual(list(bucket.keys("a+b ")), ["a+b c"])
        self.assertEqual(list(self.db.buckets(self.name)), [name])
        events = bucket.watch("all", follow=False, enable=True)
        self.assertEqual({event.key for event in events if isinstance(event, cartwheel.Entry)}, set(KEYS))

    def test_a_missing_key_is_a_result_but_a_missing_type_is_an_error(self) -> None:
        for bucket in (self.bucket, self.consistent):
            self.assertIs(bucket.delete("k"), False)
            self.assertNotIn("k", bucket)
            bucket.put("k", 1)
            self.assertIs(bucket.delete("k"), True)
            self.assertEqual(list(bucket.entries()), [])
        unknown = self.db.bucket("b", type="unknown")
        self.assertRaises(cartwheel.RequestError, unknown.get, "k")
        self.assertRaises(cartwheel.RequestError, unknown.delete, "k")
        self.assertRaises(cartwheel.RequestError, self.db.counter("b", "k", type="unknown").get)

    def test_the_context_of_a_missing_key_spares_a_newer_value(self) -> None:
        missing = self.bucket.fetch("k")
        self.bucket.put("k", "newer")

        self.bucket.delete("k", context=missing.context)
        self.bucket.batch().delete("k", context=missing.context).execute()
        self.bucket.put("k", "older", context=missing.context)

        self.assertCountEqual(self.bucket.fetch("k").values, ["newer", "older"])

    def test_metadata(self) -> None:
        meta = {"Owner": "Änna, 😀", "empty": ""}
        for number, (bucket, context) in enumerate([(self.bucket, None), (self.bucket, ""), (self.consistent, None)]):
            bucket.put(f"{number}-single", 1, meta=meta, context=context)
            bucket.batch().put(f"{number}-batch", 1, meta=meta, context=context).execute()

            entries = [bucket.fetch(f"{number}-single"), bucket.fetch(f"{number}-batch"), *bucket.entries(f"{number}-")]
            self.assertEqual([entry.meta for entry in entries], [{"owner": "Änna, 😀", "empty": ""}] * 4)

    def test_a_typed_bucket_converts_every_value(self) -> None:
        def oldest(siblings: list[User]) -> User:
            return max(siblings, key=lambda user: user.age)

        users = self.db.bucket(self.name, encode=asdict, decode=lambda fields: User(**fields), merge=oldest)
        users.put("k", User("anna", 30))
        users.batch().put("k", User("anna", 31), context="").execute()
        users.update("k", lambda user: User(user.name, user.age + 1))

        feed = [event for event in users.watch("all", follow=False, enable=True) if isinstance(event, cartwheel.Entry)]
        entries = [*users.entries(), *users.query("$key", "k"), *users.batch().get("k").execute(), feed[-1]]
        self.assertEqual([users.get("k"), *(entry.value for entry in entries)], [User("anna", 32)] * 5)
        self.assertEqual(self.bucket.get("k"), {"name": "anna", "age": 32})

    def test_a_feed_applies_the_rule_of_its_bucket(self) -> None:
        for value in (5, 5, 7):
            self.bucket.put("k", value, context="", w="all")

        for options, expected in [({"resolve": "max"}, 7), ({"merge": sum}, 17)]:
            events = self.db.bucket(self.name, **options).watch("all", follow=False, enable=True)
            self.assertEqual({event.value for event in events if isinstance(event, cartwheel.Entry)}, {expected})

    def test_a_value_beyond_the_limits_of_python_does_not_end_a_feed(self) -> None:
        texts = {"deep": "[" * 5000 + "]" * 5000, "long": "1" * 5000, "surrogate": '"\\ud800"'}
        for key, text in texts.items():
            self.bucket.put(key, text, content_type="application/json")

        events = self.bucket.watch("all", follow=False, enable=True)
        found = {event.key: event.siblings[0].data.decode() for event in events if isinstance(event, cartwheel.Entry)}
        self.assertEqual(found, texts)

    def test_a_feed_that_is_off_names_the_remedy(self) -> None:
        self.assertRaisesRegex(cartwheel.RequestError, "enable=True", next, self.bucket.watch())

    def test_siblings(self) -> None:
        self.bucket.put("k", 1, context="")
        self.bucket.put("k", 2, context="")
        self.assertRaises(cartwheel.SiblingsError, self.bucket.get, "k")
        self.assertEqual([entry.value for entry in self.db.bucket(self.name, resolve="max").entries()], [2])
        self.db.bucket(self.name, merge=sum).update("k", lambda total: total * 10)
        self.assertEqual(self.bucket.fetch("k").values, [30])

    def test_identical_siblings_are_one_value(self) -> None:
        self.bucket.put("k", 1, context="")
        self.bucket.put("k", 1, context="", ttl=3600)
        self.assertEqual(self.bucket.get("k"), 1)
        self.bucket.put("k", "1", context="")
        self.assertRaises(cartwheel.SiblingsError, self.bucket.get, "k")

    def test_a_merge_function_receives_identical_siblings(self) -> None:
        bucket = self.db.bucket(self.name, merge=sum, w="all")
        for amount in (5, 5, 7):
            bucket.put("k", amount, context="")
        self.assertEqual(bucket.get("k"), 17)
        self.assertEqual([sorted(entry.values) for entry in bucket.query("$key", "k")], [[5, 5, 7]])
        bucket.update("k", lambda total: total + 1)
        self.assertEqual(bucket.fetch("k").values, [18])

    def test_a_raw_read_has_the_same_entry_as_a_json_document(self) -> None:
        plain = self.db.bucket(self.name, w="all")
        for bucket in (plain, self.consistent):
            bucket.put("error", {"error": "not found", "status": 404}, ttl=3600)
            bucket.put("large", bytes(range(256)) * 1000, content_type="multipart/mixed; boundary=x")
            bucket.put("deleted", 1)
            bucket.delete("deleted")
        for value in (b"", b"\r\n\r\n--\xff\r\n", "é"):
            plain.put("siblings", value, context="", ttl=3600 + len(value))
        with closing(HTTPConnection(self.endpoints[0].removeprefix("http://"))) as connection:
            headers = {"Content-Type": "text/plain", "Content-Encoding": "gzip"}
            connection.request("PUT", f"/buckets/{self.name}/keys/encoded?w=all", b"\x1f\x8b", headers)
            self.assertEqual(connection.getresponse().status, 204)
        self.db.set(self.name, "set", w="all").add("tea")
        keys = ["error", "large", "deleted", "siblings", "encoded", "set", "missing"]
        for options in ({}, {"resolve": "lww"}, {"merge": max}, {"type": "consistent"}, {"type": "sets"}):
            bucket = self.db.bucket(self.name, **options)
            for key in keys:
                self.assertEqual(vars(bucket.fetch(key)), vars(bucket.batch().get(key).execute()[0]))

    def test_a_value_that_is_rejected_during_its_upload(self) -> None:
        with self.assertRaises(cartwheel.RequestError) as caught:
            self.bucket.put("k", bytes(70 << 20))
        self.assertEqual(caught.exception.status, 413)

    def test_the_exception_of_a_change_is_not_converted(self) -> None:
        self.assertRaises(StopIteration, self.consistent.update, "k", lambda _: next(iter([])))

    def test_expiry(self) -> None:
        before = datetime.now(timezone.utc)
        self.bucket.put("k", 1, ttl=timedelta(days=1))
        self.assertAlmostEqual(self.bucket.fetch("k").expires, before + timedelta(days=1), delta=timedelta(hours=1))
        self.bucket.put("k", 1, ttl=0.001)
        wait_until(lambda: "k" not in self.bucket)

    def test_a_bad_value_does_not_end_a_list(self) -> None:
        self.bucket.put("a", "{", content_type="application/json")
        self.bucket.put("b", b"\xe9", content_type="text/plain; charset=iso-8859-1")
        bad, good = self.bucket.entries()
        self.assertRaises(ValueError, lambda: bad.value)
        self.assertEqual(good.value, "é")

    def test_options_reach_only_the_requests_that_use_them(self) -> None:
        bucket = self.db.bucket(self.name, r="all", w=3, notfound_ok=False, resolve="max", consistency="quorum")
        bucket.update("k", str.upper, default="a")
        self.assertEqual(bucket.batch().put("b", 1).get("k").execute()[1].value, "A")
        bucket.delete("k")
        self.assertRaisesRegex(cartwheel.RequestError, "r=4", bucket.get, "k", r=4)
        self.assertRaisesRegex(cartwheel.RequestError, "consistency", bucket.get, "k", consistency="later")
        self.assertRaisesRegex(cartwheel.RequestError, "no effect", self.consistent.get, "k", r=1)

    def test_a_repeated_write_does_not_undo_a_later_write(self) -> None:
        for bucket in (self.bucket, self.consistent):
            for request_id in ("order-17", "ab" * 16):
                bucket.put("k", "first", request_id=request_id)
                bucket.put("k", "later")
                bucket.put("k", "first", request_id=request_id)
                self.assertEqual(bucket.fetch("k").values, ["later"])
        self.warnings.clear()

    def test_a_write_that_is_repeated_with_a_context_does_not_undo_a_later_write(self) -> None:
        for key, request_id in [("read", "ab" * 16), ("empty", "cd" * 16)]:
            self.bucket.put(key, "first", request_id=request_id)
            context = self.bucket.fetch(key).context if key == "read" else ""
            self.bucket.put(key, "later")

            self.bucket.put(key, "first", request_id=request_id, context=context)

            self.assertEqual(self.bucket.fetch(key).values, ["later"])
        self.warnings.clear()

    def test_query(self) -> None:
        self.bucket.declare_index("email_bin", "/email")
        self.bucket.put("bob", {"email": "bob+a/b@x.org"})
        found = [(entry.key, entry.term) for entry in self.bucket.query("email_bin", "bob+a/b@x.org")]
        self.assertEqual(found, [("bob", "bob+a/b@x.org")])
        self.assertEqual(list(self.bucket.query("email_bin", "c", "d")), [])


class LinearizableTest(ClusterTest):
    def test_the_version_of_any_entry_is_a_condition(self) -> None:
        missing = self.consistent.fetch("k").version
        version = self.consistent.put("k", 1, if_version=missing)
        for stale in (missing, version - 1):
            with self.assertRaises(cartwheel.ConditionError) as caught:
                self.consistent.put("k", 2, if_version=stale)
            self.assertEqual(caught.exception.version, version)
            self.assertRaises(cartwheel.ConditionError, self.consistent.delete, "k", if_version=stale)
        self.assertRaises(cartwheel.RequestError, self.bucket.put, "k", 1, if_version=self.bucket.fetch("k").version)

    def test_threads_share_a_client(self) -> None:
        def work(number: int) -> None:
            self.consistent.put("unconditional", number)
            self.consistent.update("k", lambda numbers: [*numbers, number], default=[])

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(work, range(16)))
        self.assertCountEqual(self.consistent.get("k"), range(16))

    def test_a_waiter_gets_the_lock_next(self) -> None:
        with ThreadPoolExecutor(1) as pool, self.db.lock(self.name, "job", ttl=3600) as first:
            waiter = pool.submit(self.db.lock, self.name, "job", ttl=3600)
            wait_until(lambda: list(self.consistent.keys("cartwheel:lock-waiter:")))
            self.assertFalse(waiter.done())
        self.assertFalse(first.held)
        with waiter.result() as second:
            self.assertGreater(second.token, first.token)
        self.assertNotIn("job", self.consistent)

    def test_a_lost_lease_does_not_hide_the_exception_of_its_block(self) -> None:
        with self.assertLogs("cartwheel"), self.assertRaises(KeyError), self.db.lock(self.name, "job", ttl=3600):
            self.consistent.delete("job")
            raise KeyError


class DataTypeTest(ClusterTest):
    def test_counter(self) -> None:
        counter = self.db.counter(self.name, "k", w="all")
        self.assertEqual([counter.increment(5, request_id="click") for _ in range(2)], [5, 5])
        self.assertEqual(counter.increment(-7), -2)
        counter.delete()
        self.assertEqual(counter.get(), 0)

    def test_a_riak_counter_needs_its_type_and_never_seems_to_be_zero(self) -> None:
        riak = self.db.counter(self.name, "k", type="default", w="all")
        self.assertEqual([riak.get(), riak.increment(5), riak.increment(-7), riak.get()], [0, 5, -2, -2])

        self.assertRaisesRegex(cartwheel.RequestError, 'type="default"', self.db.counter(self.name, "k").get)
        self.assertEqual(self.db.counter(self.name, "k", type="counters").get(), 0)
        self.assertRaisesRegex(ValueError, 'type="counters"', self.bucket.batch().increment, "k")

        self.bucket.put("plain", 5)
        self.assertEqual(self.db.counter(self.name, "plain").get(), 0)
        self.assertEqual([riak.delete(), riak.delete(), self.db.counter(self.name, "k").get()], [True, False, 0])

    def test_each_operation_accepts_a_ttl(self) -> None:
        cart, profile = self.db.set(self.name, "k", ttl=60), self.db.map(self.name, "k")
        operations = [
            ("counters", lambda ttl: self.db.counter(self.name, "k").increment(ttl=ttl)),
            ("sets", lambda ttl: cart.add("milk", "tea", ttl=ttl)),
            ("sets", lambda ttl: cart.remove("tea", ttl=ttl)),
            ("maps", lambda ttl: profile.update({"a_counter": 1, "b_counter": 1}, ttl=ttl)),
            ("maps", lambda ttl: profile.remove("a_counter", ttl=ttl)),
        ]
        for days, (bucket_type, operation) in enumerate(operations, 1):
            expected = datetime.now(timezone.utc) + timedelta(days=days)
            operation(timedelta(days=days))
            expires = self.db.bucket(self.name, type=bucket_type).fetch("k").expires
            self.assertAlmostEqual(expires, expected, delta=timedelta(hours=1))

    def test_the_context_of_a_missing_set_removes_nothing(self) -> None:
        cart = self.db.set(self.name, "k")
        self.db.set(self.name, "other").add("tea")  # This creates the bucket type.
        missing = self.db.bucket(self.name, type="sets").fetch("k")
        cart.add("tea")

        cart.remove("tea", context=missing.context)
        cart.delete(context=missing.context)

        self.assertEqual(cart.get(), {"tea"})

    def test_a_removal_keeps_the_adds_after_its_context(self) -> None:
        cart = self.db.set(self.name, "k")
        cart.remove("absent")
        cart.add("milk", "tea")
        seen = self.db.bucket(self.name, type="sets").fetch("k")
        cart.add("tea")
        cart.remove(*seen.value, "absent", context=seen.context)
        self.assertEqual(cart.get(), {"tea"})

    def test_a_repeated_removal_keeps_a_later_add(self) -> None:
        cart = self.db.set(self.name, "k")
        for _ in range(2):
            cart.add("tea")
            cart.remove("tea", request_id="checkout")
        self.assertIn("tea", cart)
        self.warnings.clear()

    def test_map(self) -> None:
        profile = self.db.map(self.name, "k", w="all")
        profile.update({"a_map": {"on_flag": True, "tags_set": {"x", "y"}}, "n_counter": 2})
        profile.update({"a_map": {"on_flag": False, "tags_set": {"remove": "x"}}})
        profile.remove("n_counter")
        self.assertEqual(profile.get(), {"a_map": {"on_flag": False, "tags_set": ["y"]}})

    def test_another_data_type_is_not_converted(self) -> None:
        self.db.map(self.name, "k").update({"n_counter": 1})
        self.assertRaises(TypeError, self.db.set(self.name, "k", type="maps").get)


class BatchTest(ClusterTest):
    def test_more_keys_than_a_request_or_a_page_holds(self) -> None:
        keys = [f"{number:04}" for number in range(1001)]
        batch = self.bucket.batch()
        for key in keys:
            batch.put(key, key, context="")
        batch.execute()
        self.assertEqual(list(self.bucket.keys()), keys)
        self.assertEqual([entry.value for entry in self.bucket.query("$key", "0", "9")], keys)

    def test_operations_on_one_key_run_in_order(self) -> None:
        results = self.bucket.batch().put("k", 1).put("k", 2).get("k").delete("k").get("k").execute()
        self.assertEqual([getattr(result, "values", result) for result in results], [None, None, [2], True, []])
        self.assertEqual(self.bucket.batch().delete("k").execute(), [False])

    def test_conditions(self) -> None:
        version = self.consistent.put("taken", 1)
        batch = self.consistent.batch().put("new", 1, if_absent=True).put("taken", 2, if_absent=True)
        batch.delete("taken", if_version=0).put("taken", 3, if_version=version).delete("taken", if_version=version)

        with self.assertRaises(cartwheel.BatchError) as caught:
            batch.execute()

        refused = [isinstance(result, cartwheel.ConditionError) for result in caught.exception.results]
        self.assertEqual(refused, [False, True, True, False, True])
        self.assertEqual([self.consistent.get("new"), self.consistent.get("taken")], [1, 3])

    def test_only_an_empty_context_adds_a_sibling(self) -> None:
        self.bucket.batch().put("a", 1).put("b", 1).execute()
        results = self.bucket.batch().put("a", 2, context="").put("b", 2).get("a").get("b").execute()
        self.assertEqual([sorted(entry.values) for entry in results[2:]], [[1, 2], [2]])

    def test_an_oversized_value_fails_alone(self) -> None:
        with self.assertRaises(cartwheel.BatchError) as caught:
            self.bucket.batch().put("large", bytes(7 << 20)).put("small", 1).execute()
        self.assertEqual(caught.exception.results[0].status, 413)
        self.assertEqual(self.bucket.get("small"), 1)

    def test_session(self) -> None:
        counters = self.db.session().bucket(self.name, type="counters", r=1, w=1)
        self.assertEqual(counters.batch().increment("k", 2).get("k").execute()[1].value, 2)


class SecureTest(unittest.TestCase):
    def test_tls_and_tokens(self) -> None:
        url = setting("TEST_SECURE_ENDPOINT")
        tls = ssl.create_default_context(cafile=setting("TEST_CA_FILE"))
        token = Path(setting("TEST_TOKEN_FILE")).read_text()
        with cartwheel.Client(url, tls=tls, token=token, timeout=TIMEOUT) as db:
            db.bucket("b").put("k", "secret")
            self.assertEqual(db.bucket("b").get("k"), "secret")
            self.assertRaisesRegex(cartwheel.RequestError, "413", db.bucket("b").put, "k", bytes(70 << 20))
        with cartwheel.Client(url, tls=setting("TEST_CA_FILE"), token=token, timeout=TIMEOUT) as db:
            self.assertEqual(db.bucket("b").get("k"), "secret")
            self.assertEqual(pickle.loads(pickle.dumps(db)).bucket("b").get("k"), "secret")
        for settings in ({"tls": tls}, {"tls": tls, "token": "wrong"}, {"token": token}):
            with cartwheel.Client(url, timeout=TIMEOUT, retries=0, **settings) as db:
                self.assertRaises(cartwheel.AuthError, db.bucket("b").delete, "k")
