"""The threads that probe endpoints."""

import os
import threading
import time
from collections.abc import Callable, Sequence

from ._endpoint import Endpoint
from ._health import PROBE_TIMEOUT, RECOVERY_INTERVAL, RECOVERY_PROBES, EndpointState, Health
from ._protocol import NoReplyError, Request
from ._socket import Limits


class Prober:
    """Owns the health of a client's endpoints. Each endpoint has up to two daemon threads, which end within seconds."""

    def __init__(self, endpoints: Sequence[Endpoint], token: str | None) -> None:
        self._endpoints = endpoints
        self._ping = Request("GET", "/ping", headers={"Authorization": f"Bearer {token}" if token else ""})
        self._reset()

    @property
    def health(self) -> Health:
        if self._process != os.getpid():  # The parent's probes and requests would never end in a forked child.
            self._reset()
        return self._health

    def close(self) -> None:
        self._threads.close()

    def _reset(self) -> None:
        self._threads = _ProbeThreads(self._endpoints, self._ping)
        self._health = Health(len(self._endpoints), self._threads.start_probe, self._threads.start_recovery)
        self._process = os.getpid()


class _ProbeThreads:
    """Keeps no reference to the health, because a cycle would leave the connections of a dropped client open."""

    def __init__(self, endpoints: Sequence[Endpoint], ping: Request) -> None:
        self._endpoints = endpoints
        self._ping = ping
        self._threads: set[threading.Thread] = set()
        self._is_closing = False

    def close(self) -> None:
        """Stop the probes, and wait for those that have been sent. A later call may start new probes."""
        self._is_closing = True
        for thread in list(self._threads):
            if thread.is_alive():
                thread.join(PROBE_TIMEOUT + RECOVERY_INTERVAL)
        self._is_closing = False

    def start_probe(self, health: Health, state: EndpointState) -> None:
        def probe() -> None:
            sent_at = time.monotonic()
            try:
                self._send(state)
            finally:
                health.finish_probe(state, sent_at, time.monotonic())

        if not self._spawn(probe):
            state.probe_start = None

    def start_recovery(self, health: Health, state: EndpointState) -> None:
        since = state.suspect_since

        def recover() -> None:
            passed = False
            try:
                passed = all(self._passes_next_probe(health, state) for _ in range(RECOVERY_PROBES))
            finally:
                state.finish_recovery(since, passed, time.monotonic())

        if not self._spawn(recover):
            state.finish_recovery(since, True, time.monotonic())  # Only a call can test the endpoint now.

    def _passes_next_probe(self, health: Health, state: EndpointState) -> bool:
        time.sleep(RECOVERY_INTERVAL)
        limit = time.monotonic() + health.slow_probe_after
        return not self._is_closing and self._send(state) and time.monotonic() <= limit

    def _send(self, state: EndpointState) -> bool:
        endpoint = self._endpoints[state.index]
        try:
            with endpoint.open(self._ping, Limits(time.monotonic() + PROBE_TIMEOUT)) as response:
                response.read_end()
                return response.status < 500
        except NoReplyError:
            endpoint.close()  # The next probe must not take another dead connection.
            return False

    def _spawn(self, work: Callable[[], None]) -> bool:
        """Return False if the process cannot start a thread, as during its exit."""

        def run() -> None:
            try:
                work()
            finally:
                self._threads.discard(thread)

        thread = threading.Thread(target=run, name="cartwheel-probe", daemon=True)
        self._threads.add(thread)
        try:
            thread.start()
        except RuntimeError:
            self._threads.discard(thread)
            return False
        return True
