"""The messages of HTTP/1.1. Both clients use this module, because http.client can only block."""

import io
import re
from collections.abc import Awaitable
from functools import lru_cache
from typing import Protocol
from urllib.parse import quote, urlencode

from ._protocol import Option, Request

_READ_BYTES = 64 << 10
_MAX_HEAD_BYTES = 1 << 20
# This is enough for a page that ends with the largest object, even if JSON escapes every byte.
_MAX_BODY_BYTES = 128 << 20
_STATUS_LINE = re.compile(r"HTTP/1\.([0-9]) ([1-9][0-9][0-9])(?!\S)")
_LENGTH = re.compile(r"([0-9]{1,18})(?:[ \t]*,[ \t]*\1)*")  # A proxy may repeat the header.
_FOLD = re.compile(r"\n[ \t]+")
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,15})[ \t]*(;.*)?")
_LINE_END = re.compile(rb"\r?\n")
_HEAD_END = re.compile(rb"\n\r?\n")


class MessageError(OSError):
    """A response is incomplete or malformed, so its connection is as useless as after a network error."""


@lru_cache(maxsize=64, typed=True)
def _encode_parameter(name: str, value: Option) -> str:
    text = str(value).lower() if isinstance(value, bool) else value
    return urlencode({name: text}, errors="surrogateescape", quote_via=quote)  # A plus sign causes a warning.


def encode_head(request: Request, host: str, path_prefix: str) -> bytes:
    query = "&".join([_encode_parameter(name, value) for name, value in request.query.items()])
    root = path_prefix + "/v1" if request.is_v1 else path_prefix
    head = f"{request.method} {root}{request.path}?{query} HTTP/1.1\r\nHost: {host}\r\n"
    for name, value in request.headers.items():
        text = value.decode() if isinstance(value, bytes) else value  # such as a context from a cache
        if "\r" in text or "\n" in text:
            raise ValueError(f"the value of the header {name} has a line break")
        head += name + ": " + text + "\r\n"
    if request.method in ("PUT", "POST"):
        head += f"Content-Length: {len(request.body or b'')}\r\n"
    return f"{head}Accept-Encoding: identity\r\n\r\n".encode(errors="surrogateescape")


def parse_headers(text: str) -> dict[str, str]:
    """Return the headers under their lower-case names. Commas join the values of a repeated header."""
    headers: dict[str, str] = {}
    for line in _FOLD.sub(" ", text.replace("\r\n", "\n")).split("\n"):
        name, _, value = line.partition(":")
        name, value = name.lower(), value.strip(" \t\r")
        headers[name] = f"{headers[name]}, {value}" if name in headers else value
    return headers


class _Source(Protocol):
    """The methods work like `recv` and `recv_into` of a socket."""

    def receive(self, size: int) -> Awaitable[bytes]: ...
    def receive_into(self, buffer: memoryview) -> Awaitable[int]: ...


class ResponseReader:
    """Parses one response."""

    def __init__(self, source: _Source) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self._source = source
        self._buffer = bytearray()
        self._lines = bytearray()  # the part of the body that read_line has not returned yet
        self._remaining: int | None = None  # in the body or chunk, or None if the body ends with the connection
        self._has_more_chunks = False
        self._is_first_chunk = True
        self._keeps_alive = False

    @property
    def allows_reuse(self) -> bool:
        return self._keeps_alive and self._remaining == 0 and not self._has_more_chunks and not self._buffer

    async def read_head(self, method: str) -> None:
        while True:
            line, _, rest = (await self._read_until(_HEAD_END)).decode(errors="surrogateescape").partition("\n")
            if not (match := _STATUS_LINE.match(line)):
                raise MessageError(f"the response is not HTTP/1.1, and starts with {line[:40]!r}")
            self.status = int(match[2])
            if self.status >= 200:  # Any number of informational responses may come first.
                break
        headers = self.headers = parse_headers(rest)
        self._keeps_alive = match[1] != "0" and "close" not in headers.get("connection", "").lower()
        if method == "HEAD" or self.status in (204, 304):
            self._remaining = 0
        elif "transfer-encoding" in headers:
            if headers["transfer-encoding"].lower() != "chunked":
                raise MessageError("the response has an unknown Transfer-Encoding")
            self._has_more_chunks = True
            self._remaining = 0
        elif "content-length" in headers:
            if not (length := _LENGTH.fullmatch(headers["content-length"])):
                raise MessageError("the response has an invalid Content-Length")
            self._remaining = int(length[1])

    async def read_body(self) -> bytes:
        if self._remaining is not None and not self._has_more_chunks:
            return await self._read_sized_body(self._remaining)
        pieces = []
        size = 0
        while piece := await self._read_piece():
            pieces.append(piece)
            size += len(piece)
            if size > _MAX_BODY_BYTES:
                raise MessageError("the response is too large")
        return b"".join(pieces)

    async def read_line(self) -> bytes:
        """Return the next line of the body, which is empty at the end of the body."""
        searched = 0
        while not (end := self._lines.find(b"\n", searched) + 1):
            searched = end = len(self._lines)
            if searched > _MAX_BODY_BYTES:
                raise MessageError("a line of the response is too long")
            if not (piece := await self._read_piece()):
                break
            self._lines += piece
        line = bytes(self._lines[:end])
        del self._lines[:end]
        return line

    def take_received_lines(self) -> list[bytes]:
        """Return the further lines that have arrived together with the latest line."""
        end = self._lines.rfind(b"\n") + 1
        lines = bytes(self._lines[:end]).split(b"\n")[:-1]
        del self._lines[:end]
        return lines

    async def _read_sized_body(self, size: int) -> bytes:
        if size > _MAX_BODY_BYTES:
            raise MessageError("the response is too large")
        body = bytes(self._buffer[:size])
        del self._buffer[:size]
        if len(body) < size:
            whole = io.BytesIO(bytes(size))  # Unlike a bytearray, this becomes bytes without a copy.
            filled = whole.write(body)
            while filled < size:
                with whole.getbuffer()[filled:] as rest:
                    if not (count := await self._source.receive_into(rest)):
                        raise MessageError("the response is incomplete")
                filled += count
            body = whole.getvalue()
        self._remaining = 0
        return body

    async def _read_piece(self) -> bytes:
        if self._remaining == 0 and self._has_more_chunks:
            await self._start_chunk()
        if self._remaining == 0:
            return b""
        size = min(self._remaining or _READ_BYTES, _READ_BYTES)
        if self._buffer:
            piece = bytes(self._buffer[:size])
            del self._buffer[:size]
        else:
            piece = await self._source.receive(size)
        if self._remaining is not None:
            if not piece:
                raise MessageError("the response is incomplete")
            self._remaining -= len(piece)
        return piece

    async def _start_chunk(self) -> None:
        if not self._is_first_chunk and await self._read_until(_LINE_END):
            raise MessageError("a chunk of the response is longer than its size")
        self._is_first_chunk = False
        if not (match := _CHUNK_SIZE.fullmatch(await self._read_until(_LINE_END))):
            raise MessageError("a chunk of the response has an invalid size")
        self._remaining = int(match[1], 16)
        if self._remaining == 0:
            while await self._read_until(_LINE_END):
                pass  # The client needs no trailer.
            self._has_more_chunks = False

    async def _read_until(self, delimiter: re.Pattern[bytes]) -> bytearray:
        while not (match := delimiter.search(self._buffer)):
            if len(self._buffer) > _MAX_HEAD_BYTES:
                raise MessageError("the headers of the response are too large")
            if not (piece := await self._source.receive(_READ_BYTES)):
                raise MessageError("the connection was closed before the response was complete")
            self._buffer += piece
        text = self._buffer[: match.start()]
        del self._buffer[: match.end()]
        return text
