"""Time limits for a whole request. The timeout of http.client only limits each wait for the network."""

import io
import math
import socket
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

from ._retry import Attempt

# A timeout of 0 would make the socket non-blocking.
_MIN_WAIT = 0.001


@dataclass
class Limits:
    """When a request stops waiting. The methods raise TimeoutError at that point."""

    deadline: float
    attempt: Attempt | None = None
    idle_timeout: float | None = None  # Each read or write moves the deadline this far into the future.

    def remaining(self) -> float:
        seconds = self.deadline - time.monotonic()
        if seconds <= 0:
            raise TimeoutError("timed out")
        return seconds

    def next_wait(self) -> float:
        until_check = self.attempt.check_at - time.monotonic() if self.attempt else math.inf
        return max(min(self.remaining(), until_check), _MIN_WAIT)

    def check(self) -> None:
        now = time.monotonic()
        if self.attempt and now >= self.attempt.check_at and (reason := self.attempt.check(now)):
            raise TimeoutError(reason)


class LimitedSocket:
    """The part of a socket that http.client uses.

    A file from socket.makefile cannot be read after a timeout, so this class waits below the buffer. It relies only on
    the socket's own timeout, which also works with TLS and with gevent.
    """

    def __init__(self, raw: socket.socket, limits: Limits) -> None:
        self.raw = raw
        self.limits = limits

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self.transfer(self.raw.send, rest) :]

    def makefile(self, _mode: str) -> io.BufferedIOBase:
        return io.BufferedReader(_Reader(self))

    def close(self) -> None:
        """Leave `raw` to its owner, because http.client calls this before it reads the last body of a connection."""

    def transfer(self, operation: Callable[[memoryview], int], buffer: memoryview) -> int:
        limits = self.limits
        if limits.idle_timeout:
            limits.deadline = time.monotonic() + limits.idle_timeout
        while True:
            self.raw.settimeout(limits.next_wait())
            try:
                return operation(buffer)
            except TimeoutError as error:
                if not is_socket_timeout(error):
                    raise
            limits.check()


def connect(host: str, port: int, limits: Limits, timeout: float) -> socket.socket:
    """Try each address for up to `timeout`. With socket.create_connection, a dead address could use up all the time."""
    addresses = socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM)
    has_timed_out = False
    for index, (family, kind, protocol, _, address) in enumerate(addresses):
        untried = len(addresses) - index
        try:
            with ExitStack() as cleanup:
                sock = cleanup.enter_context(socket.socket(family, kind, protocol))
                sock.settimeout(min(timeout, limits.remaining() / untried))
                sock.connect(address)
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


class _Reader(io.RawIOBase):
    def __init__(self, source: LimitedSocket) -> None:
        self._source = source

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._source.transfer(self._source.raw.recv_into, buffer)
