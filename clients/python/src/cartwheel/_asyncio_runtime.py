"""The Runtime of the asyncio client.

It uses plain sockets instead of asyncio's transports, so a connection closes without an await, and an idle connection
belongs to no event loop.
"""

import asyncio
import math
import os
import socket
import ssl
import sys
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from ._errors import UnavailableError
from ._runtime import EndTurn, Join, T, Transfer, Work

# A block that defers a cancellation may continue for this many seconds.
_GRACE_PERIOD = 2
# The connections of this many requests fit into the pool of one endpoint.
_MAX_REQUESTS = 64
# This is the shortest timer of uvloop.
_LAST_POLL_SECONDS = 0.001


@dataclass
class _Deferral:
    deadline: float = math.inf
    cancellation: asyncio.CancelledError | None = None

    def start_grace_period(self) -> None:
        self.deadline = min(self.deadline, time.monotonic() + _GRACE_PERIOD)


_deferral: ContextVar[_Deferral | None] = ContextVar("cartwheel_deferral", default=None)


class _Waiter:
    """One wait. The client suspends nowhere else."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._future: asyncio.Future[None] = self.loop.create_future()
        self._is_woken = False

    def wake(self, *_: object) -> None:
        self._is_woken = True
        self._resume()

    async def wait(self, timeout: float) -> bool:
        """Return whether `wake` was called in time."""
        deadline = time.monotonic() + timeout
        deferral = _deferral.get()
        while True:
            if self._future.done():
                self._future = self.loop.create_future()
            if deferral:
                timeout = min(deadline, deferral.deadline) - time.monotonic()
            timer = self.loop.call_later(timeout, self._resume)
            try:
                await self._future
            except asyncio.CancelledError as cancellation:
                if deferral is None:
                    raise
                deferral.cancellation = cancellation
                deferral.start_grace_period()
            finally:
                timer.cancel()
            if deferral and time.monotonic() >= deferral.deadline:
                raise asyncio.CancelledError
            if self._is_woken or not deferral or time.monotonic() >= deadline:
                return self._is_woken

    def _resume(self) -> None:
        if not self._future.done():
            self._future.set_result(None)


async def _wait_for_future(future: asyncio.Future[Any], timeout: float) -> None:
    waiter = _Waiter()
    future.add_done_callback(waiter.wake)
    await waiter.wait(timeout)


async def _wait_for_socket(sock: socket.socket, is_write: bool, timeout: float) -> None:
    waiter = _Waiter()
    loop = waiter.loop
    descriptor = sock.fileno()
    try:
        (loop.add_writer if is_write else loop.add_reader)(descriptor, waiter.wake)
    except NotImplementedError:
        raise RuntimeError("this event loop cannot wait for sockets; use asyncio.SelectorEventLoop") from None
    try:
        # After the loop was blocked, uvloop runs the timers before it polls the sockets.
        if not await waiter.wait(timeout) and not await waiter.wait(_LAST_POLL_SECONDS):
            raise TimeoutError("timed out")
    finally:
        (loop.remove_writer if is_write else loop.remove_reader)(descriptor)


class _Turns:
    """A fair semaphore. Unlike that of asyncio, it observes a deferred cancellation."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._free = _MAX_REQUESTS
        self._waiters: OrderedDict[_Waiter, None] = OrderedDict()
        self._served_at = -math.inf

    async def take(self, patience: float, deadline: float, goes_first: bool) -> None:
        if self._free:
            self._free -= 1
            return
        waiter, queued_at = _Waiter(), time.monotonic()
        self._waiters[waiter] = None
        if goes_first:
            self._waiters.move_to_end(waiter, last=False)
        try:
            while not await waiter.wait(min(max(queued_at, self._served_at) + patience, deadline) - time.monotonic()):
                if time.monotonic() >= deadline:
                    raise UnavailableError("the request was not sent, because its deadline passed behind other calls")
                if time.monotonic() >= max(queued_at, self._served_at) + patience:
                    raise UnavailableError(
                        f"the request was not sent, because no node has served an earlier request for {patience:g} "
                        "seconds; check the endpoints or try again later"
                    )
        except BaseException:
            if waiter in self._waiters:
                del self._waiters[waiter]
            else:  # The turn has arrived together with a cancellation.
                self.end(False)
            raise

    def end(self, was_served: bool) -> None:
        if was_served:
            self._served_at = time.monotonic()
        if not self._waiters:
            self._free += 1
        elif not self.loop.is_closed():
            self._waiters.popitem(last=False)[0].wake()


class AsyncioRuntime:
    def __init__(self) -> None:
        self._turns: dict[bool, _Turns] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return AsyncioRuntime, ()

    async def take_turn(self, is_for_lock: bool, patience: float, deadline: float, goes_first: bool = False) -> EndTurn:
        loop = asyncio.get_running_loop()
        turns = self._turns.get(is_for_lock)
        if turns is None or turns.loop is not loop:  # The requests of an earlier loop or a parent process never end.
            turns = self._turns[is_for_lock] = _Turns()
        await turns.take(patience, deadline, goes_first)
        return turns.end

    async def sleep(self, seconds: float, wake: threading.Event | None = None) -> None:
        await _Waiter().wait(seconds)

    async def resolve(self, host: str, port: int, timeout: float) -> Sequence[Any]:
        with suppress(socket.gaierror):  # Only a name needs the loop's resolver, which may use a thread.
            return socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST)
        lookup = asyncio.create_task(asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM))
        try:
            await _wait_for_future(lookup, timeout)
            if not lookup.done():
                raise TimeoutError("timed out")
            return lookup.result()
        finally:
            await self._cancel(lookup)

    async def connect(self, sock: socket.socket, address: Any, timeout: float) -> None:
        sock.setblocking(False)
        with suppress(BlockingIOError, InterruptedError):
            sock.connect(address)
        await _wait_for_socket(sock, True, timeout)
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))

    async def transfer(self, sock: socket.socket, operation: Callable[[], T], kind: Transfer, timeout: float) -> T:
        deadline = time.monotonic() + timeout
        # A read waits first, so that a fast stream cannot starve other tasks.
        if kind == "read" and not (isinstance(sock, ssl.SSLSocket) and sock.pending()):
            await _wait_for_socket(sock, False, timeout)
        while True:
            try:
                return operation()
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                is_tls = isinstance(error, ssl.SSLError)
                is_write = isinstance(error, ssl.SSLWantWriteError) if is_tls else kind == "write"
            await _wait_for_socket(sock, is_write, deadline - time.monotonic())

    def spawn(self, name: str, work: Work, finish: Callable[[], None] = lambda: None) -> Join:
        async def main() -> None:
            _deferral.set(None)  # A task inherits the context of its creator.
            await work()

        task = asyncio.create_task(main(), name=name)
        task.add_done_callback(lambda _: finish())
        return lambda _: self._cancel(task)

    @contextmanager
    def defer_cancellation(self) -> Iterator[None]:
        """Unlike asyncio.shield, this needs no second task, which the end of asyncio.run would cancel too."""
        if _deferral.get():
            yield
            return
        deferral = _Deferral()
        if isinstance(sys.exc_info()[1], asyncio.CancelledError):  # The block cleans up after a cancellation.
            deferral.start_grace_period()
        _deferral.set(deferral)
        try:
            yield
        finally:
            _deferral.set(None)
            if deferral.cancellation:
                raise deferral.cancellation

    async def _cancel(self, task: asyncio.Task[Any]) -> None:
        if task.cancel():
            with self.defer_cancellation():
                await _wait_for_future(task, _GRACE_PERIOD)
