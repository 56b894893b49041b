"""The read before a remove, and the removal of an expiry time."""

import itertools
from collections.abc import Callable
from typing import Any

from support import Scripted, ScriptedTest

PR_BY_OPTIONS: list[tuple[dict[str, Any], str | None]] = [
    ({}, "quorum"),
    ({"r": 2}, "quorum"),
    ({"pr": "all"}, "all"),
    ({"r": 1}, None),
    ({"consistency": "eventual"}, None),
]


class RemovalsTest(ScriptedTest):
    def test_a_removal_first_reads_a_majority_of_the_owners(self) -> None:
        calls: dict[str, Callable[[dict[str, Any]], None]] = {
            "remove an element": lambda options: self.db.set("b", "k", **options).remove("tea"),
            "remove a field": lambda options: self.db.map("b", "k", **options).remove("tea_flag"),
        }

        for name, (options, pr) in itertools.product(calls, PR_BY_OPTIONS):
            with self.subTest(name, options=options):
                self.script = [Scripted(200, '{"value": [], "context": "c"}'), Scripted(204)]
                self.received.clear()

                calls[name](options)

                self.assertEqual(self.script, [])
                self.assertEqual(self.received[0].query.get("pr"), pr)

    def test_an_empty_context_is_an_argument_error(self) -> None:
        cart = self.db.set("b", "k")
        self.assertRaises(ValueError, self.bucket.delete, "k", context="")
        self.assertRaises(ValueError, self.bucket.batch().delete, "k", context="")
        self.assertRaises(ValueError, cart.delete, context="")
        self.assertRaises(ValueError, cart.remove, "tea", context="")
        self.assertEqual(self.received, [])

    def test_an_operation_clears_the_expiry_time_only_on_request(self) -> None:
        self.script = [Scripted(204), Scripted(204)]

        self.db.set("b", "k").add("tea")
        self.db.set("b", "k", ttl="never").add("tea")

        self.assertEqual([request.headers.get("X-Cartwheel-Expires") for request in self.received], [None, "never"])
