"""The background work that probes endpoints."""

import os
import time
from collections.abc import Callable, Sequence
from typing import Any

from ._endpoint import Endpoint, Response
from ._health import PROBE_TIMEOUT, RECOVERY_INTERVAL, RECOVERY_PROBES, EndpointState, Health
from ._protocol import NoReplyError, Request
from ._runtime import Join, Runtime, Work
from ._socket import Limits

_PROBE_GRACE = 0.5


class _ProbeLimits(Limits):
    """Starts the last part of the timeout only when the client sees that the first part has ended.

    Otherwise a pause of the client could use up the whole timeout, and a healthy endpoint would count as unresponsive.
    """

    def __init__(self) -> None:
        super().__init__(time.monotonic() + PROBE_TIMEOUT - _PROBE_GRACE)
        self._has_grace = True

    def remaining(self) -> float:
        now = time.monotonic()
        if now < self.deadline:
            return self.deadline - now
        if not self._has_grace:
            raise TimeoutError("timed out")
        self._has_grace = False
        self.deadline = now + _PROBE_GRACE
        return _PROBE_GRACE


class Prober:
    """Owns the health of a client's endpoints. Each has up to two threads or tasks, which end within seconds."""

    def __init__(self, runtime: Runtime, endpoints: Sequence[Endpoint], token: str | None) -> None:
        self._runtime = runtime
        self._endpoints = endpoints
        self._ping = Request("GET", "/ping", {}, {"Authorization": f"Bearer {token}"} if token else {}, is_v1=False)
        self._token = token
        self._reset()

    def __reduce__(self) -> tuple[Any, ...]:
        return Prober, (self._runtime, self._endpoints, self._token)

    @property
    def health(self) -> Health:
        if self._process != os.getpid():  # The parent's probes and requests would never end in a forked child.
            self._reset()
        return self._health

    async def close(self) -> None:
        await self._probes.close()

    def _reset(self) -> None:
        self._probes = _Probes(self._runtime, self._endpoints, self._ping)
        self._health = Health(len(self._endpoints), self._probes.start_probe, self._probes.start_recovery)
        self._process = os.getpid()


class _Probes:
    """Keeps no reference to the health, because a cycle would leave the connections of a dropped client open."""

    def __init__(self, runtime: Runtime, endpoints: Sequence[Endpoint], ping: Request) -> None:
        self._runtime = runtime
        self._endpoints = endpoints
        self._ping = ping
        self._running: dict[object, Join] = {}
        self._is_closing = False

    async def close(self) -> None:
        """Stop the probes, and wait for those that have been sent. A later call may start new probes."""
        self._is_closing = True
        try:
            for join in self._running.copy().values():
                await join(PROBE_TIMEOUT + RECOVERY_INTERVAL)
        finally:
            self._is_closing = False

    def start_probe(self, health: Health, state: EndpointState) -> None:
        sent_at = time.monotonic()
        passed = False

        async def probe() -> None:
            nonlocal sent_at, passed
            sent_at = time.monotonic()
            passed = await self._send(state)

        if not self._spawn(probe, lambda: health.finish_probe(state, sent_at, time.monotonic(), passed)):
            state.probe_start = None

    def start_recovery(self, health: Health, state: EndpointState) -> None:
        since = state.suspect_since
        passed = 0

        async def recover() -> None:
            nonlocal passed
            while passed < RECOVERY_PROBES and await self._passes_next_probe(health, state):
                passed += 1

        if not self._spawn(recover, lambda: state.finish_recovery(since, passed == RECOVERY_PROBES, time.monotonic())):
            state.finish_recovery(since, True, time.monotonic())  # Only a call can test the endpoint now.

    async def _passes_next_probe(self, health: Health, state: EndpointState) -> bool:
        await self._runtime.sleep(RECOVERY_INTERVAL)
        limit = time.monotonic() + health.slow_probe_after
        return not self._is_closing and await self._send(state) and time.monotonic() <= limit

    async def _send(self, state: EndpointState) -> bool:
        endpoint = self._endpoints[state.index]
        sent_at = time.monotonic()
        try:
            with await self._open(endpoint, sent_at + PROBE_TIMEOUT) as response:
                await response.read_body()
                state.record_probe_response()
                return response.status < 500
        except NoReplyError:
            endpoint.close()  # The next probe must not take another dead connection.
            state.record_probe_failure(sent_at, time.monotonic())
            return False

    async def _open(self, endpoint: Endpoint, deadline: float) -> Response:
        """Start again after an early timeout. A dead address gets only its share of the time, even if
        the other addresses of its host fail at once.
        """
        while True:
            try:
                return await endpoint.open(self._ping, _ProbeLimits())
            except NoReplyError as error:
                is_early_timeout = isinstance(error.__cause__, TimeoutError) and time.monotonic() < deadline
                if not is_early_timeout or self._is_closing:
                    raise

    def _spawn(self, work: Work, finish: Callable[[], None]) -> bool:
        """Return False if the process cannot start a thread, as during its exit."""
        has_ended = False

        def end() -> None:
            nonlocal has_ended
            finish()
            has_ended = True
            self._running.pop(work, None)

        try:
            self._running[work] = self._runtime.spawn("cartwheel-probe", work, end)
        except RuntimeError:
            return False
        if has_ended:  # The thread was faster than its registration.
            self._running.pop(work, None)
        return True
