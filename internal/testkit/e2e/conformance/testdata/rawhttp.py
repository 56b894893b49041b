"""An HTTP/1.1 client that preserves the case of header names, repeated headers and the chunks of a body."""

import contextlib
import re
import select
import socket
from urllib.parse import urlsplit


class CheckError(Exception):
    """A response is not what the case expects."""


PRESENT = object()  # The header must have a value.
ABSENT = None  # The header must be absent.
TIMEOUT = 120  # This limit in seconds only detects hangs.


def to_bytes(value):
    return value.encode() if isinstance(value, str) else value


def shorten(value, limit=160):
    text = repr(value)
    if len(text) > limit:
        return f"{text[:limit]}... (length {len(value)})"
    return text


class Response:
    """An HTTP response, with methods that check it."""

    def __init__(self, request, status, headers, body, chunks, count_check):
        self.request = request  # describes the request in messages
        self.status = status
        self.headers = headers  # list of (name, value), exactly as sent
        self.body = body  # bytes, without the chunk framing
        self.chunks = chunks  # list of bytes of a chunked body, else None
        self._count_check = count_check  # called once per check

    def get(self, name):
        """Returns the header's values joined with commas, or None if the header is absent."""
        values = [v for n, v in self.headers if n.lower() == name.lower()]
        return ", ".join(values) if values else None

    @property
    def text(self):
        return self.body.decode("utf-8", "replace")

    @property
    def clock(self):
        self.true(self.get("X-Riak-Vclock"), "a header X-Riak-Vclock", "none")
        return self.get("X-Riak-Vclock")

    @property
    def etag(self):
        self.true(self.get("ETag"), "a header ETag", "none")
        return self.get("ETag")

    def true(self, condition, expected, got=None):
        """Fails unless the condition holds. The message names the request, the expectation and the result."""
        self._count_check()
        if not condition:
            got = f"{self.status} {shorten(self.body)}" if got is None else got
            raise CheckError(f"{self.request} | expected {expected} | got {got}")
        return self

    def want(self, status, body=None, headers=None):
        """Checks the status, which may be a tuple of alternatives, the exact body and the headers.

        The expected value of a header is a string, a compiled pattern, PRESENT or ABSENT.
        """
        wanted = status if isinstance(status, tuple) else (status,)
        self.true(self.status in wanted, "status " + " or ".join(map(str, wanted)))
        if body is not None:
            self.true(
                self.body == to_bytes(body),
                f"{self.status} with body {shorten(to_bytes(body))}",
                f"{self.status} {shorten(self.body)}",
            )
        for name, value in (headers or {}).items():
            self.want_header(name, value)
        return self

    def want_header(self, name, value):
        got = self.get(name)
        if value is PRESENT:
            self.true(got, f"a header {name}", repr(got))
        elif value is ABSENT:
            self.true(got is None, f"no header {name}", repr(got))
        elif isinstance(value, re.Pattern):
            self.true(got is not None and value.search(got), f"{name} matching {value.pattern!r}", repr(got))
        else:
            self.true(got == value, f"{name}: {value}", repr(got))
        return self

    def contains(self, *parts):
        """Checks that the body contains each of these texts."""
        for part in parts:
            self.true(to_bytes(part) in self.body, f"a body with {part!r} in it")
        return self


class Node:
    """A persistent connection to one node. Threads must not share it."""

    def __init__(self, base, count_check):
        url = urlsplit(base)
        self.host, self.port = url.hostname, url.port
        self.base = base
        self._count_check = count_check
        self._sock = self._file = None
        self._previous = ""

    def clone(self):
        """Returns another connection to the same node."""
        return Node(self.base, self._count_check)

    def close(self):
        if self._sock:
            self._file.close()
            self._sock.close()
        self._sock = self._file = None

    def send(self, method, path, headers=(), body=None, chunked=False):
        """Sends a request and returns the response. If body is None, the request has no Content-Length."""
        headers = list(headers.items()) if isinstance(headers, dict) else list(headers)
        headers = [(n, v) for n, v in headers if v is not None]
        what = f"{method} {path}" + (f" {dict(headers)}" if headers else "")
        # After HEAD, reading until the connection closes reveals a body that the node must not send.
        last = method == "HEAD"
        head = [f"{method} {path} HTTP/1.1", f"Host: {self.host}:{self.port}"]
        head += [f"{n}: {v}" for n, v in headers]
        if last:
            head.append("Connection: close")
        body = to_bytes(body)
        if chunked:
            head.append("Transfer-Encoding: chunked")
            data = b"".join(b"%x\r\n%s\r\n" % (len(c), c) for c in pieces(body)) + b"0\r\n\r\n"
        else:
            data = body or b""
            if body is not None:
                head.append(f"Content-Length: {len(body)}")
        self._connect()
        # The node may respond and close the connection before it has read the body.
        with contextlib.suppress(ConnectionError):
            self._sock.sendall("\r\n".join(head).encode() + b"\r\n\r\n" + data)
        try:
            response = self._read(what, method)
        except (OSError, ValueError) as e:
            self.close()
            raise CheckError(f"{what} | expected a response | got {e!r}") from e
        self._previous = what
        if last or (response.get("Connection") or "").lower() == "close":
            self.close()
        return response

    def _connect(self):
        if self._sock and select.select([self._sock], [], [], 0)[0]:
            extra = b""
            with contextlib.suppress(ConnectionError):
                extra = self._sock.recv(4096)
            previous = self._previous
            self.close()
            if extra:
                raise CheckError(f"{previous} | expected nothing after the response | got more bytes: {shorten(extra)}")
        if not self._sock:
            try:
                self._sock = socket.create_connection((self.host, self.port), TIMEOUT)
            except OSError as e:
                raise CheckError(f"{self.base} | expected a connection | got {e}") from e
            self._sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._file = self._sock.makefile("rb", 1 << 16)

    def _read(self, what, method):
        while True:
            line = self._line()
            match = re.fullmatch(r"HTTP/1\.[01] (\d{3}) ?.*", line)
            if not match:
                raise ValueError(f"an invalid status line {line!r}")
            status = int(match[1])
            headers = []
            while line := self._line():
                name, colon, value = line.partition(":")
                if not colon:
                    raise ValueError(f"an invalid header line {line!r}")
                headers.append((name, value.strip()))
            if status >= 200:
                break
        find = {n.lower(): v for n, v in headers}
        chunks = None
        if method == "HEAD":
            body = self._file.read()
        elif status in (204, 304):
            body = b""
        elif "chunked" in find.get("transfer-encoding", "").lower():
            chunks = list(self._chunks())
            body = b"".join(chunks)
        elif "content-length" in find:
            body = self._exactly(int(find["content-length"]))
        else:
            body = self._file.read()
        return Response(what, status, headers, body, chunks, self._count_check)

    def _line(self):
        line = self._file.readline(1 << 16)
        if not line.endswith(b"\r\n"):
            raise ValueError(
                "the connection closed before the end of the response"
                if not line.endswith(b"\n")
                else f"a bare newline in {line!r}"
            )
        return line[:-2].decode("latin-1")

    def _exactly(self, count):
        data = self._file.read(count)
        if len(data) != count:
            raise ValueError(f"{len(data)} of {count} bytes of the body")
        return data

    def _chunks(self):
        while size := int(self._line().partition(";")[0], 16):
            yield self._exactly(size)
            if self._exactly(2) != b"\r\n":
                raise ValueError("a chunk that is longer than its declared size")
        while self._line():
            pass  # Ignore the trailers.


def pieces(body, sizes=(1, 700, 4096, 65536, 8191)):
    """Cuts a body into uneven pieces for a chunked request."""
    at = turn = 0
    while at < len(body):
        size = sizes[turn % len(sizes)]
        yield body[at : at + size]
        at, turn = at + size, turn + 1
