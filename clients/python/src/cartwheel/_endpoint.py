"""The HTTP connections to one node."""

import json
import os
import socket
import ssl
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import NamedTuple, cast
from urllib.parse import urlencode, urlsplit

from ._protocol import SESSION_HEADER, Document, NoReplyError, Reply, Request, parse_version
from ._socket import LimitedSocket, Limits, connect, is_socket_timeout

# A connection that finds the pool full is closed.
_MAX_IDLE_CONNECTIONS = 64
# Nodes close a connection after two idle minutes.
_MAX_IDLE_SECONDS = 60
# A connection takes several round trips, so it gets more time than a request before it counts as late.
_MIN_CONNECT_SECONDS = 0.05
# This limit applies only if the call can fail over.
_MAX_CONNECT_SECONDS = 2
# This is enough for a page that ends with the largest object, even if JSON escapes every byte.
_MAX_DOCUMENT_BYTES = 128 << 20
_MAX_MESSAGE_BYTES = 2048
# Every response of a node has either a receipt or this Content-Security-Policy.
_NODE_POLICY = "default-src 'none'; style-src 'unsafe-inline'; sandbox"


class Response:
    """A response whose body has not been read yet. The methods raise NoReplyError if the body is incomplete."""

    def __init__(self, url: str, raw: HTTPResponse) -> None:
        self.status = raw.status
        self.reply: Reply | None = None  # the result of read_reply
        self.size = 0
        self.url = url
        self._raw = raw

    def header(self, name: str) -> str:
        return self._raw.getheader(name, "")

    def check_sender(self) -> None:
        """Keep a proxy's redirect, login page or 404 from passing for a result."""
        is_from_node = self.header("X-Cartwheel-Receipt") or _NODE_POLICY in self.header("Content-Security-Policy")
        if not is_from_node and (self.status < 400 or self.status == 404):
            raise NoReplyError(f"{self.url} returned a response ({self.status}) that is not from a Cartwheel node")

    def read_reply(self) -> Reply:
        body = self._raw.read(_MAX_DOCUMENT_BYTES)
        if self._raw.length:  # A read with a limit does not raise IncompleteRead.
            raise NoReplyError(f"the response from {self.url} is incomplete")
        is_json = self.header("Content-Type").startswith("application/json")
        document = self._parse(body) if self.status == 200 or (is_json and body) else {}
        retry_after = self.header("Retry-After")
        self.size = len(body)
        self.reply = Reply(
            self.url,
            self.status,
            document,
            message=str(document.get("error") or body[:_MAX_MESSAGE_BYTES].decode(errors="replace")).strip(),
            outcome=self.header("X-Cartwheel-Outcome"),
            version=parse_version(self.header("X-Cartwheel-Version")),
            session_token=self.header(SESSION_HEADER),
            retry_after=int(retry_after) if retry_after.isdecimal() else 0,
        )
        return self.reply

    def read_line(self) -> Document:
        return self._parse(self._raw.readline(_MAX_DOCUMENT_BYTES))

    def read_end(self) -> None:
        """Read the end of the body after its last line, so that the connection can be reused."""
        self._raw.read(_MAX_MESSAGE_BYTES)

    def _parse(self, text: bytes) -> Document:
        try:
            document = json.loads(text)
        except ValueError as error:
            raise NoReplyError(f"the response from {self.url} is incomplete") from error
        if not isinstance(document, dict):
            raise NoReplyError(f"the response from {self.url} is not a JSON object")
        return document


def _socket_of(connection: HTTPConnection) -> LimitedSocket:
    return cast(LimitedSocket, connection.sock)


class _IdleConnection(NamedTuple):
    connection: HTTPConnection
    process: int
    since: float

    def is_usable(self) -> bool:
        """Check the connection before its reuse, because a write on a closed connection has an unknown outcome."""
        if self.process != os.getpid() or time.monotonic() - self.since > _MAX_IDLE_SECONDS:
            return False
        _socket_of(self.connection).raw.settimeout(0)
        try:
            _socket_of(self.connection).raw.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
        return False


class Endpoint:
    """A pool of connections to one URL. It needs no lock, so it is safe for threads and across a fork."""

    def __init__(self, url: str, tls: ssl.SSLContext | None) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or "@" in parts.netloc or parts.query:
            raise ValueError("an endpoint must be a URL such as http://127.0.0.1:8098, without a user or a query")
        if tls is not None and parts.scheme != "https":
            raise ValueError(f"the argument tls is set, so the endpoint {url} must use https")
        self.url = url.rstrip("/")
        self._tls = (tls or ssl.create_default_context()) if parts.scheme == "https" else None
        self._host = parts.hostname
        self._port = parts.port or (443 if self._tls else 80)
        self._path_prefix = parts.path.rstrip("/")
        self._idle: deque[_IdleConnection] = deque()

    @contextmanager
    def open(self, request: Request, limits: Limits) -> Iterator[Response]:
        """Send a request once. Network errors become NoReplyError."""
        query = {name: json.dumps(value) if isinstance(value, bool) else value for name, value in request.query.items()}
        target = f"{self._path_prefix}{request.path}?{urlencode(query, errors='surrogateescape')}"
        headers = {name: value for name, value in request.headers.items() if value}
        connection = self._take_idle() or self._connect(limits)
        sock = _socket_of(connection)
        sock.limits = limits
        reusable = False
        try:
            connection.request(request.method, target, request.body, headers)
            with connection.getresponse() as raw:
                yield Response(self.url, raw)
                reusable = raw.isclosed() and not raw.will_close
        except (OSError, HTTPException) as error:
            # With TLS 1.3, a node's rejection of the client's certificate arrives only after the handshake.
            rejected = _is_tls_rejection(error)
            raise NoReplyError(f"{self.url}: {error}", sent=not rejected, tls_rejected=rejected) from error
        finally:
            if reusable and len(self._idle) < _MAX_IDLE_CONNECTIONS:
                sock.limits = Limits(0)  # An idle connection must not keep the attempt and its request alive.
                self._idle.append(_IdleConnection(connection, os.getpid(), time.monotonic()))
            else:
                sock.raw.close()

    def close(self) -> None:
        while connection := self._take_idle():
            _socket_of(connection).raw.close()

    def _take_idle(self) -> HTTPConnection | None:
        while True:
            try:
                idle = self._idle.pop()
            except IndexError:
                return None
            if idle.is_usable():
                return idle.connection
            _socket_of(idle.connection).raw.close()

    def _connect(self, limits: Limits) -> HTTPConnection:
        if self._tls is None:
            connection = HTTPConnection(self._host, self._port)
        else:
            connection = HTTPSConnection(self._host, self._port, context=self._tls)
        try:
            connection.sock = LimitedSocket(self._dial(limits), limits)
        except OSError as error:
            rejected = isinstance(error, ssl.SSLError) and not isinstance(error, ssl.SSLEOFError)
            raise NoReplyError(f"{self.url}: {error}", sent=False, tls_rejected=rejected) from error
        return connection

    def _dial(self, limits: Limits) -> socket.socket:
        """Connecting cannot be resumed after a timeout, so it starts again if the attempt decides to keep waiting."""
        try:
            return self._dial_once(limits, max(limits.next_wait(), _MIN_CONNECT_SECONDS))
        except TimeoutError as error:
            if not is_socket_timeout(error):
                raise
        limits.check()
        can_fail_over = limits.attempt and limits.attempt.can_fail_over
        return self._dial_once(limits, _MAX_CONNECT_SECONDS if can_fail_over else limits.remaining())

    def _dial_once(self, limits: Limits, timeout: float) -> socket.socket:
        sock = connect(self._host, self._port, limits, timeout)
        try:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.settimeout(min(timeout, limits.remaining()))
            return self._tls.wrap_socket(sock, server_hostname=self._host) if self._tls else sock
        except BaseException:
            sock.close()
            raise


def _is_tls_rejection(error: Exception) -> bool:
    reason = getattr(error, "reason", None) or ""
    return isinstance(error, ssl.SSLError) and ("CERTIFICATE" in reason or "UNKNOWN_CA" in reason)
