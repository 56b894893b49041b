"""Pages, counts, indexes and properties."""

from urllib.parse import quote

from support import ClusterTest

import cartwheel

KEYS = [f"k {number}/é" for number in range(5)]


class ListTest(ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        batch = self.bucket.batch().put("other", {})
        for age, key in enumerate(KEYS):
            batch.put(key, {"age": age, "city": "Rome", "name": key})
        batch.execute()

    def test_a_new_call_continues_after_a_page(self) -> None:
        self.bucket.declare_index("age_int", "/age")
        calls = {
            "keys": lambda: self.bucket.keys("k ", start=KEYS[1], limit=3),
            "entries": lambda: self.bucket.entries("k ", start=KEYS[1], limit=3),
            "query": lambda: self.bucket.query("age_int", 1, 9, limit=3),
            "query_keys": lambda: self.bucket.query_keys("age_int", 1, 9, limit=3),
        }
        for name, call in calls.items():
            with self.subTest(name):
                first = call().page()
                second = call().page(first.continuation)

                results = [first.items, second.items, list(call())]
                keys = [[getattr(item, "key", item) for item in items] for items in results]
                self.assertEqual(keys, [KEYS[1:4], KEYS[4:], KEYS[1:4]])
                self.assertEqual(quote(first.continuation, safe=""), first.continuation)
                self.assertIsNone(second.continuation)

    def test_count(self) -> None:
        self.assertEqual([self.bucket.count(prefix) for prefix in ("", "k ", "x")], [6, 5, 0])

    def test_each_index_is_declared_and_dropped_by_itself(self) -> None:
        self.bucket.declare_index("Age_int", "/age")
        self.bucket.declare_index("place_bin", "/city", "/name")
        self.assertEqual(list(self.bucket.query_keys("age_int", 2)), [KEYS[2]])

        self.bucket.drop_index("Age_int")

        self.assertEqual(list(self.bucket.query_keys("place_bin", f"Rome|{KEYS[2]}")), [KEYS[2]])
        self.assertEqual(self.bucket.properties()["indexes"], {"place_bin": ["/city", "/name"]})
        self.assertRaisesRegex(cartwheel.RequestError, "does not declare", self.bucket.drop_index, "age_int")

    def test_an_unknown_index_is_an_error_unless_it_may_be_empty(self) -> None:
        for query in (self.bucket.query, self.bucket.query_keys):
            self.assertRaisesRegex(cartwheel.RequestError, "allow_empty=True", list, query("age_int", 1))
            self.assertRaises(cartwheel.RequestError, list, query("age_num", 1, allow_empty=True))

            self.assertEqual(query("age_int", 1, allow_empty=True).page(), cartwheel.Page([], None))
            self.assertIn("does not declare", self.warnings.pop())

    def test_properties(self) -> None:
        self.bucket.set_properties({"resolve": "lww"})
        self.bucket.set_properties({"w": "all"})

        properties = self.bucket.properties()
        self.assertEqual((properties["resolve"], properties["w"]), ("lww", "all"))
        self.assertRaises(cartwheel.RequestError, self.bucket.set_properties, {"reslove": "lww"})
