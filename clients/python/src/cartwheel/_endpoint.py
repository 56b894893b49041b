"""The HTTP connections to one node."""

import ipaddress
import os
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from ._http import ResponseReader, encode_head
from ._protocol import Document, NoReplyError, Reply, Request
from ._replies import parse_document, parse_lines, parse_reply
from ._runtime import Runtime
from ._socket import Connection, Limits, connect, is_socket_timeout

TLS = ssl.SSLContext | str | os.PathLike[str]

# A connection that finds the pool full is closed.
_MAX_IDLE_CONNECTIONS = 64
# A connection takes several round trips, so it gets more time than a request before it counts as late.
_MIN_CONNECT_SECONDS = 0.05
# This limit applies only if the call can fail over.
_MAX_CONNECT_SECONDS = 2
# A feed does not notice that it has been closed while it connects.
_MAX_FEED_CONNECT_SECONDS = 5
# Up to this size, copying a body behind its headers is cheaper than a second system call.
_MAX_COPIED_BYTES = 32 << 10
# How long a request that could not be sent in time looks for a response that has already arrived.
_EARLY_RESPONSE_SECONDS = 0.05


class Response:
    """The response to one request, which must be closed. The methods raise NoReplyError if it is incomplete."""

    def __init__(self, endpoint: "Endpoint", connection: Connection, request: Request) -> None:
        self.url = endpoint.url
        self.status = 0
        self.headers: dict[str, str] = {}
        self.reply: Reply | None = None  # the result of read_reply
        self.size = 0
        self.on_close: Callable[[Response, BaseException | None], None] | None = None
        self._endpoint = endpoint
        self._connection = connection
        self._request = request
        self._reader = ResponseReader(connection)
        self._is_sent = False

    def __enter__(self) -> "Response":
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self.close(error)

    def close(self, error: BaseException | None = None) -> None:
        if error is None and self._is_sent and self._reader.allows_reuse:
            self._endpoint.keep(self._connection)
        else:
            self._connection.close()
        if self.on_close:
            self.on_close(self, error)

    async def start(self, head: bytes) -> None:
        """Send the request, and read the status and the headers."""
        body = self._request.body or b""
        try:
            for data in (head + body,) if len(body) <= _MAX_COPIED_BYTES else (head, body):
                await self._connection.send(data)
            self._is_sent = True
            await self._reader.read_head(self._request.method)
        except OSError as error:
            if self._is_sent or not await self._read_early_rejection(error):
                raise self._to_no_reply(error) from error
        self.status, self.headers = self._reader.status, self._reader.headers

    async def read_body(self) -> bytes:
        try:
            return await self._reader.read_body()
        except OSError as error:
            raise self._to_no_reply(error) from error

    async def read_reply(self) -> Reply:
        body = await self.read_body()
        self.size = len(body)
        self.reply = parse_reply(self.url, self._request, self.status, self.headers, body)
        return self.reply

    async def read_line(self) -> Document:
        try:
            return parse_document(self.url, await self._reader.read_line())
        except OSError as error:
            raise self._to_no_reply(error) from error

    def take_received_lines(self) -> Iterable[Document]:
        """Return the further lines that have already arrived, which is cheaper than awaiting each of them."""
        return parse_lines(self.url, self._reader.take_received_lines())

    async def _read_early_rejection(self, error: OSError) -> bool:
        """A server that rejects a request by its headers responds without reading the body."""
        if isinstance(error, TimeoutError):
            self._connection.limits = Limits(time.monotonic() + _EARLY_RESPONSE_SECONDS)
        with suppress(OSError):  # The failure to send explains more.
            await self._reader.read_head(self._request.method)
            return self._reader.status >= 400
        return False

    def _to_no_reply(self, error: OSError) -> NoReplyError:
        # With TLS 1.3, a node's rejection of the client's certificate arrives only after the handshake.
        reason = getattr(error, "reason", None) or ""
        rejected = isinstance(error, ssl.SSLError) and ("CERTIFICATE" in reason or "UNKNOWN_CA" in reason)
        return NoReplyError(f"{self.url}: {error}", sent=not rejected, tls_rejected=rejected)


class Endpoint:
    """A pool of connections to one URL. It needs no lock, so it is safe for threads and across a fork."""

    def __init__(self, runtime: Runtime, url: str, tls: TLS | None) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or "@" in parts.netloc or parts.query:
            raise ValueError("an endpoint must be a URL such as http://127.0.0.1:8098, without a user or a query")
        if tls is not None and parts.scheme != "https":
            raise ValueError(f"the argument tls is set, so the endpoint {url} must use https")
        self.url = url.rstrip("/")
        self._runtime = runtime
        self._tls_argument = tls
        self._tls = _to_context(tls) if parts.scheme == "https" else None
        self._host = parts.hostname
        default_port = 443 if self._tls else 80
        self._port = parts.port or default_port
        name = f"[{self._host.partition('%')[0]}]" if ":" in self._host else self._host.encode("idna").decode()
        self._host_header = name if self._port == default_port else f"{name}:{self._port}"
        self._path_prefix = parts.path.rstrip("/")
        self._idle: deque[Connection] = deque()

    def __reduce__(self) -> tuple[Any, ...]:
        if isinstance(self._tls_argument, ssl.SSLContext):
            raise TypeError("a client with an SSLContext cannot be pickled; pass the path of the CA file as tls")
        return Endpoint, (self._runtime, self.url, self._tls_argument)

    @property
    def is_private(self) -> bool:
        """Whether the requests are encrypted, or stay on this machine."""
        if self._tls:
            return True
        try:
            return ipaddress.ip_address(self._host).is_loopback
        except ValueError:
            return self._host == "localhost"

    async def open(self, request: Request, limits: Limits) -> Response:
        """Send a request once. Network errors become NoReplyError."""
        head = encode_head(request, self._host_header, self._path_prefix)
        connection = self._take_idle() or await self._connect(limits)
        try:
            connection.limits = limits
            response = Response(self, connection, request)
            await response.start(head)
        except BaseException:
            connection.close()
            raise
        return response

    def keep(self, connection: Connection) -> None:
        if len(self._idle) < _MAX_IDLE_CONNECTIONS:
            connection.become_idle()
            self._idle.append(connection)
        else:
            connection.close()

    def close(self) -> None:
        while connection := self._take_idle():
            connection.close()

    def _take_idle(self) -> Connection | None:
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            if connection.is_usable():
                return connection
            connection.close()

    async def _connect(self, limits: Limits) -> Connection:
        try:
            return Connection(self._runtime, await self._dial(limits), limits)
        except OSError as error:
            rejected = isinstance(error, ssl.SSLError) and not isinstance(error, ssl.SSLEOFError)
            raise NoReplyError(f"{self.url}: {error}", sent=False, tls_rejected=rejected) from error

    async def _dial(self, limits: Limits) -> socket.socket:
        """Connecting cannot be resumed after a timeout, so it starts again if the attempt decides to keep waiting."""
        try:
            return await self._dial_once(limits, max(limits.next_wait(), _MIN_CONNECT_SECONDS))
        except TimeoutError as error:
            if not is_socket_timeout(error):
                raise
        limits.check()
        if limits.attempt and limits.attempt.can_fail_over:
            return await self._dial_once(limits, _MAX_CONNECT_SECONDS)
        return await self._dial_once(limits, _MAX_FEED_CONNECT_SECONDS if limits.stop else limits.remaining())

    async def _dial_once(self, limits: Limits, timeout: float) -> socket.socket:
        sock = await connect(self._runtime, self._host, self._port, limits, timeout)
        try:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._tls:
                sock = self._tls.wrap_socket(sock, server_hostname=self._host, do_handshake_on_connect=False)
                await self._runtime.transfer(sock, sock.do_handshake, "write", min(timeout, limits.remaining()))
        except BaseException:
            sock.close()
            raise
        return sock


def _to_context(tls: TLS | None) -> ssl.SSLContext:
    if not tls:
        return ssl.create_default_context()
    if isinstance(tls, str | os.PathLike):
        try:
            return ssl.create_default_context(cafile=tls)
        except OSError as error:
            raise ValueError(f"the argument tls must name a file of CA certificates, unlike {tls}: {error}") from error
    if not hasattr(tls, "wrap_socket"):  # Libraries such as gevent replace the class SSLContext.
        raise TypeError(f"the argument tls must be an SSLContext or the path of a CA file, not {type(tls).__name__}")
    return tls
