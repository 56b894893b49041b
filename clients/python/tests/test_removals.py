"""The warning for a delete or a removal whose own read has relied on fallback nodes."""

import itertools

from support import TIMEOUT, Scripted, ScriptedTest

import cartwheel

WARNINGS_BY_RECEIPT = {
    "replicas=2 primaries=1 fallbacks=1 durable=0 n=3": 1,
    "replicas=3 primaries=2 fallbacks=1 durable=0 n=4": 1,
    "replicas=3 primaries=2 fallbacks=1 durable=0 n=3": 0,
    "replicas=1 primaries=1 fallbacks=0 durable=0 n=3": 0,
    "replicas=1 primaries=0 fallbacks=1 durable=0 n=3 consistency=eventual": 0,
    "primaries=unknown": 0,
}


class RemovalsTest(ScriptedTest):
    def test_a_removal_warns_if_its_read_relies_on_fallback_nodes(self) -> None:
        warnings: list[str] = []
        db = cartwheel.Client(self.urls, timeout=TIMEOUT, on_warning=warnings.append)
        self.addCleanup(db.close)
        calls = {
            "delete a key": lambda: db.bucket("b").delete("k"),
            "delete a set": lambda: db.set("b", "k").delete(),
            "remove an element": lambda: db.set("b", "k").remove("tea"),
            "remove a field": lambda: db.map("b", "k").remove("tea_flag"),
        }

        for name, receipt, exists in itertools.product(calls, WARNINGS_BY_RECEIPT, (True, False)):
            with self.subTest(name, receipt=receipt, exists=exists):
                headers = {"X-Cartwheel-Receipt": receipt, "X-Riak-Vclock": "c"}
                found = Scripted(200, '{"value": [], "context": "c"}', headers, from_node=False)
                missing = Scripted(404, "not found", headers, from_node=False)
                self.script = [found, Scripted(204)] if exists else [missing]
                warnings.clear()

                calls[name]()

                self.assertEqual(self.script, [])
                self.assertEqual(len(warnings), WARNINGS_BY_RECEIPT[receipt])
                for warning in warnings:
                    self.assertRegex(warning, "/b/keys/k .* a value may survive")
