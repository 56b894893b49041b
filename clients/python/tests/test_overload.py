"""Tests of the calls that an overloaded node refuses."""

import asyncio
from unittest import mock

from support import TIMEOUT, Scripted, ScriptedTest

import cartwheel
import cartwheel.asyncio

OVERLOADED = {"X-Cartwheel-Error-Code": "overloaded", "Retry-After": "2"}
REFUSED = Scripted(503, "busy", {**OVERLOADED, "X-Cartwheel-Refused": "true"})
REFUSED_LINE = Scripted(200, [{"key": "k", "status": 503, "code": "overloaded"}])
STORED = Scripted(204)


class OverloadTest(ScriptedTest):
    def pauses(self) -> list[float]:
        return [call.args[0] for call in self.sleep.call_args_list]

    def make_all_nodes_busy(self) -> None:
        self.script = [REFUSED, REFUSED]
        with self.assertRaises(cartwheel.UnavailableError) as raised:
            self.bucket.get("hot")
        self.assertEqual(raised.exception.code, "overloaded")

    def test_a_refused_call_moves_at_once_and_the_node_stays_in_use(self) -> None:
        self.script = [REFUSED, STORED, STORED]
        self.bucket.put("hot", 1)
        self.bucket.put("cold", 1)

        first, second, third = (request.server_port for request in self.received)
        self.assertNotEqual(first, second)
        self.assertEqual(first, third)
        self.assertEqual(self.pauses(), [])

    def test_only_refused_calls_wait_for_busy_nodes(self) -> None:
        self.make_all_nodes_busy()
        self.script = [STORED, REFUSED, STORED, REFUSED, STORED]
        for key in ("cold", "hot", "hot"):
            self.bucket.put(key, 1)

        shorter, longer = sorted(self.pauses())
        self.assertTrue(2 <= shorter < longer <= 3, self.pauses())

    def test_a_refused_line_waits(self) -> None:
        self.make_all_nodes_busy()
        self.script = [REFUSED_LINE, REFUSED_LINE]
        with self.assertRaises(cartwheel.BatchError):
            self.bucket.batch().get("k").execute()

        [pause] = self.pauses()
        self.assertTrue(1 <= pause <= 1.5, pause)
        self.assertEqual(len(self.received), 4)

    def test_a_pausing_task_lends_its_turn_and_then_goes_first(self) -> None:
        async def pause(*_: object) -> None:
            await asyncio.sleep(0)

        async def put_all() -> None:
            async with cartwheel.asyncio.Client(self.urls[:1], timeout=TIMEOUT) as db:
                await asyncio.gather(*(db.bucket("b").put("k", value) for value in (1, 2, 3)))

        mock.patch("cartwheel._asyncio_runtime._MAX_REQUESTS", 1).start()
        mock.patch("cartwheel._asyncio_runtime.AsyncioRuntime.sleep", pause).start()
        self.script = [REFUSED, STORED, STORED, STORED]
        asyncio.run(asyncio.wait_for(put_all(), TIMEOUT))

        self.assertEqual([request.body for request in self.received], [b"1", b"2", b"1", b"3"])
