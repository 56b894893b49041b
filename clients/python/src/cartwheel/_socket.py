"""Sockets with time limits for a whole request. A socket's own timeout only limits each wait for the network."""

import math
import os
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial

from ._retry import Attempt
from ._runtime import Runtime, T, Transfer

# A timeout of 0 would make the socket non-blocking.
_MIN_WAIT = 0.001
# Nodes close a connection after two idle minutes.
_MAX_IDLE_SECONDS = 60
# A feed polls for its end, because closing a socket that another thread uses is not safe.
STOP_POLL_INTERVAL = 0.25
# A download makes progress whenever this much has arrived, which is the size of a TLS record.
_PROGRESS_BYTES = 16 << 10
_MAX_DOWNLOAD_SECONDS = 3600


class StoppedError(Exception):
    """A feed has been closed while it was waiting."""


@dataclass
class Limits:
    """When a request stops waiting. The methods raise TimeoutError at that point."""

    deadline: float
    attempt: Attempt | None = None
    idle_timeout: float | None = None  # Each read or write moves the deadline this far into the future.
    stop: threading.Event | None = None  # Once the event is set, `check` raises StoppedError.
    progress_timeout: float | None = None  # A download that makes progress moves the deadline this far into the future.
    call_deadline: float = math.inf  # Nothing moves this deadline.
    _received: int = 0

    def record_download(self, size: int) -> None:
        self._received += size
        if self.progress_timeout and self.attempt and self._received >= _PROGRESS_BYTES:
            self._received %= _PROGRESS_BYTES
            self.deadline = min(time.monotonic() + self.progress_timeout, self.attempt.sent_at + _MAX_DOWNLOAD_SECONDS)

    def remaining(self) -> float:
        seconds = min(self.deadline, self.call_deadline) - time.monotonic()
        if seconds <= 0:
            raise TimeoutError("timed out")
        return seconds

    def next_wait(self) -> float:
        until_check = self.attempt.check_at - time.monotonic() if self.attempt else math.inf
        return max(min(self.remaining(), until_check, STOP_POLL_INTERVAL if self.stop else math.inf), _MIN_WAIT)

    def check(self) -> None:
        if self.stop and self.stop.is_set():
            raise StoppedError
        now = time.monotonic()
        if self.attempt and now >= self.attempt.check_at and (reason := self.attempt.check(now)):
            raise TimeoutError(reason)


class Connection:
    """A connected socket, which observes the limits of its current request."""

    def __init__(self, runtime: Runtime, raw: socket.socket, limits: Limits) -> None:
        self.raw = raw
        self.limits = limits
        self._runtime = runtime
        self._process = os.getpid()

    def __del__(self) -> None:
        self.close()  # A loop that leaves a feed just drops the feed.

    def close(self) -> None:
        self.raw.close()

    def become_idle(self) -> None:
        self.limits = Limits(time.monotonic() + _MAX_IDLE_SECONDS)

    def is_usable(self) -> bool:
        """Check the connection before its reuse, because a write on a closed connection has an unknown outcome."""
        if self._process != os.getpid() or time.monotonic() > self.limits.deadline:
            return False
        self.raw.settimeout(0)
        try:
            self.raw.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    async def send(self, data: bytes) -> None:
        try:  # A reused socket is non-blocking, and most requests fit into its buffer without any wait.
            sent = self.raw.send(data) if self.raw.gettimeout() == 0 else 0
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            sent = 0
        rest = memoryview(data)[sent:]
        while rest:
            rest = rest[await self._transfer(partial(self.raw.send, rest), "write") :]

    async def receive(self, size: int) -> bytes:
        data = await self._transfer(partial(self.raw.recv, size), "read")
        self.limits.record_download(len(data))
        return data

    async def receive_into(self, buffer: memoryview) -> int:
        size = await self._transfer(partial(self.raw.recv_into, buffer), "read rest")
        self.limits.record_download(size)
        return size

    async def _transfer(self, operation: Callable[[], T], kind: Transfer) -> T:
        limits = self.limits
        if limits.idle_timeout:
            limits.deadline = time.monotonic() + limits.idle_timeout
        while True:
            timeout = limits.next_wait()
            try:
                return await self._runtime.transfer(self.raw, operation, kind, timeout)
            except TimeoutError as error:
                if not is_socket_timeout(error):
                    raise
            limits.check()


async def connect(runtime: Runtime, host: str, port: int, limits: Limits, timeout: float) -> socket.socket:
    """Try each address for up to `timeout`. With socket.create_connection, a dead address could use up all the time."""
    addresses = await runtime.resolve(host, port, limits.remaining())
    has_timed_out = False
    for index, (family, kind, protocol, _, address) in enumerate(addresses):
        untried = len(addresses) - index
        try:
            with ExitStack() as cleanup:
                sock = cleanup.enter_context(socket.socket(family, kind, protocol))
                await runtime.connect(sock, address, min(timeout, limits.remaining() / untried))
                cleanup.pop_all()
                return sock
        except OSError as error:
            has_timed_out |= isinstance(error, TimeoutError) and is_socket_timeout(error)
            if untried == 1 and not has_timed_out:
                raise
    if has_timed_out:  # The caller may give a slow address more time, even if the other addresses are unreachable.
        raise TimeoutError("timed out")
    raise OSError(f"the host {host} has no address")


def is_socket_timeout(error: TimeoutError) -> bool:
    """Exclude the kernel's error for a dead connection, and an exception from the application's signal handler."""
    return error.errno is None and str(error).endswith("timed out")
