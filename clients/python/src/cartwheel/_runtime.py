"""The ways to wait, which are the only difference between the blocking client and the asyncio client.

Every operation is written once, as a coroutine that waits only through a Runtime. The methods of BlockingRuntime never
suspend, so `run` completes such a coroutine in one step, without an event loop. The operations must not use
asynchronous generators, because an event loop in the caller's thread would finalize them.
"""

import socket
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Literal, Protocol, TypeVar

T = TypeVar("T")
# The rest of a body has a known size, and has probably arrived already.
Transfer = Literal["write", "read", "read rest"]
Work = Callable[[], Coroutine[Any, Any, None]]
# Waits for the end of background work, for up to the given time. A task is cancelled, but a thread must end by itself.
Join = Callable[[float | None], Awaitable[None]]
# Ends the turn of a request. The argument says whether a node has served the request.
EndTurn = Callable[[bool], None]


class Runtime(Protocol):
    """A method with a `timeout` raises TimeoutError("timed out"), as a socket does."""

    async def sleep(self, seconds: float, wake: threading.Event | None = None) -> None:
        """Pause. The event wakes a thread, which unlike a task cannot be cancelled."""

    async def take_turn(self, is_for_lock: bool, patience: float, deadline: float, goes_first: bool = False) -> EndTurn:
        """Wait for a turn. Raise UnavailableError at `deadline`, or if nothing was served for `patience` seconds."""

    async def resolve(self, host: str, port: int, timeout: float) -> Sequence[Any]:
        """Return the result of getaddrinfo."""

    async def connect(self, sock: socket.socket, address: Any, timeout: float) -> None:
        """Connect a new socket."""

    async def transfer(self, sock: socket.socket, operation: Callable[[], T], kind: Transfer, timeout: float) -> T:
        """Call a method of the socket once the socket is ready."""

    def spawn(self, name: str, work: Work, finish: Callable[[], None] = ...) -> Join:
        """Start background work, or raise RuntimeError. `finish` is called however the work ends."""

    def defer_cancellation(self) -> AbstractContextManager[None]:
        """Give a block some time to complete although its caller is cancelled."""


def run(operation: Coroutine[Any, Any, T]) -> T:
    """Complete an operation that uses BlockingRuntime."""
    try:
        operation.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    except RuntimeError as error:
        if error.__cause__ and str(error) == "coroutine raised StopIteration":  # in a function of the application
            raise error.__cause__ from None
        raise
    raise RuntimeError("an operation of the blocking client has tried to use an event loop")


class BlockingRuntime:
    """Relies only on threads and on the socket's own timeout, which also work with TLS and with gevent."""

    async def sleep(self, seconds: float, wake: threading.Event | None = None) -> None:
        if wake:
            wake.wait(seconds)
        else:
            time.sleep(seconds)

    async def take_turn(self, is_for_lock: bool, patience: float, deadline: float, goes_first: bool = False) -> EndTurn:
        return lambda _: None  # The number of threads limits the connections.

    async def resolve(self, host: str, port: int, timeout: float) -> Sequence[Any]:
        return socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM)  # The resolver has its own time limit.

    async def connect(self, sock: socket.socket, address: Any, timeout: float) -> None:
        sock.settimeout(timeout)
        sock.connect(address)

    async def transfer(self, sock: socket.socket, operation: Callable[[], T], kind: Transfer, timeout: float) -> T:
        sock.settimeout(timeout)
        return operation()

    def spawn(self, name: str, work: Work, finish: Callable[[], None] = lambda: None) -> Join:
        def main() -> None:
            try:
                run(work())
            finally:
                finish()

        async def join(timeout: float | None) -> None:
            if thread.is_alive():
                thread.join(timeout)

        thread = threading.Thread(target=main, name=name, daemon=True)
        thread.start()
        return join

    def defer_cancellation(self) -> AbstractContextManager[None]:
        return nullcontext()
