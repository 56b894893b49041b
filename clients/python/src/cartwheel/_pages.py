"""Lists and index queries. Each page is a request of its own, which can fail over to another node."""

from collections import deque
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field, replace
from typing import Any, Generic

from ._errors import PartialResultError, RequestError, UnavailableError
from ._previous import send_to_any_release
from ._protocol import Document, Duration, Request, escape
from ._runtime import T
from ._transport import Transport

_PAGE_SIZE = 1000
# Each value costs the nodes a read, so a loop that ends early should not pay for a whole page of them.
_FIRST_VALUES = 10


@dataclass(frozen=True)
class Page(Generic[T]):
    """One page of a list or query.

    Attributes:
        items: The results. A page can be short or empty although more pages follow.
        continuation: Pass this text to `page` to get the next page. It is safe in a URL, and None after the last page.
        gaps: With `partial=True`, the reason for each partition whose results may be missing.
    """

    items: list[T]
    continuation: str | None
    gaps: dict[int, str] = field(default_factory=dict)


def list_request(path: str, noun: str, prefix: str, start: str, partial: bool) -> Request:
    request = Request("GET", f"{path}/{noun}", {noun: True, "prefix": prefix})
    if start:
        request.query["start"] = start
    if partial:
        request.query["partial"] = True
    return request


def query_request(path: str, index: str, term: str | float, end: str | float | None, partial: bool) -> Request:
    request = Request("GET", f"{path}/index/{escape(index)}/{escape(str(term))}")
    if end is not None:
        request.path += f"/{escape(str(end))}"
    if partial:
        request.query["partial"] = True
    return request


async def count_keys(transport: Transport, path: str, prefix: str, partial: bool) -> int:
    request = list_request(path, "keys", prefix, "", partial)
    request.query["keys"] = "count"
    document = await _read_range(transport, request)

    count = int(document["count"])
    if gaps := _gaps_of(document):
        raise _partial_error(gaps, count)
    return count


async def _read_range(transport: Transport, request: Request) -> Document:
    try:
        return await send_to_any_release(transport, request)
    except UnavailableError as error:
        if error.code != "may_miss_writes":
            raise
        raise UnavailableError(f"{error} (in Python, pass partial=True)", error.status, error.code) from None


def _gaps_of(document: Document) -> dict[int, str]:
    return {gap["partition"]: gap["reason"] for gap in document.get("gaps", [])}


def _partial_error(gaps: dict[int, str], count: int | None = None) -> PartialResultError:
    extent = "" if min(gaps) < 0 else f" in {len(gaps)} partitions"
    return PartialResultError(f"results may be missing{extent}: {gaps[min(gaps)]}", gaps, count)


class Listing(AsyncIterator[T]):
    """The results of a list or query. Iterate over them, or call `page` to get a part that a later call can continue.

    `limit` is the most results that the iteration, or one page, has. The `deadline` of an iteration starts with its
    first result, and covers all of its pages.
    """

    def __init__(
        self,
        transport: Transport,
        request: Request,
        member: str,
        convert: Callable[[Any], T],
        limit: int | None,
        deadline: Duration | None,
        size_parameter: str = "limit",
        allow_empty: bool = False,
    ) -> None:
        if limit is not None and (not isinstance(limit, int) or limit < 1):
            raise ValueError(f"the limit must be a positive integer, not {limit!r}")

        self._transport = transport
        self._request = request
        self._member = member
        self._convert = convert  # It receives keys and terms percent-encoded.
        self._limit = limit
        self._deadline = deadline
        self._size_parameter = size_parameter
        self._allow_empty = allow_empty

        self._iteration: Transport | None = None
        self._elements: deque[Any] = deque()
        self._count = 0
        self._continuation: str | None = None
        self._gaps: dict[int, str] = {}
        self._has_more = True
        self._is_reading = False

    async def __anext__(self) -> T:
        if self._elements or await self._fill():
            return self._take()
        raise StopAsyncIteration

    async def page(self, continuation: str | None = None, *, deadline: Duration | None = None) -> Page[T]:
        """Return the first page, or the page after that of `continuation`, with one request."""
        transport = self._transport.within(self._deadline).within(deadline)
        page = await self._read(transport, self._limit or _PAGE_SIZE, continuation)
        return Page([self._convert(item) for item in page.items], page.continuation, page.gaps)

    @property
    def _has_results(self) -> bool:
        return bool(self._elements)

    def _take(self) -> T:
        return self._convert(self._elements.popleft())

    async def _fill(self) -> bool:
        """Read pages until one has results, and return False at the end."""
        if self._is_reading:
            raise ValueError("another task is already reading from this iterator")
        self._is_reading = True
        try:
            while self._has_more and not self._elements:
                await self._advance()
        finally:
            self._is_reading = False

        if self._gaps and not self._elements:
            raise _partial_error(self._gaps)
        return bool(self._elements)

    async def _advance(self) -> None:
        size = _PAGE_SIZE
        if self._limit:
            size = min(size, self._limit - self._count)
        elif self._member == "objects" and self._continuation is None:
            size = _FIRST_VALUES

        self._iteration = self._iteration or self._transport.within(self._deadline)
        page = await self._read(self._iteration, size, self._continuation)

        self._elements.extend(page.items)
        self._count += len(page.items)
        self._gaps.update(page.gaps)
        self._continuation = page.continuation
        self._has_more = page.continuation is not None and self._count != self._limit

    async def _read(self, transport: Transport, size: int, continuation: str | None) -> Page[Any]:
        query = {**self._request.query, self._size_parameter: size, "encoding": "url"}
        if continuation is not None:
            query["continuation"] = continuation

        document = await self._send(transport, replace(self._request, query=query))
        return Page(document[self._member], document.get("continuation") or None, _gaps_of(document))

    async def _send(self, transport: Transport, request: Request) -> Document:
        try:
            return await _read_range(transport, request)
        except RequestError as error:
            if error.code != "unknown_index":
                raise
            if not self._allow_empty:
                advice = "If the name is correct and an index of headers may be empty, pass allow_empty=True."
                raise RequestError(f"{error} {advice}", error.status, error.code) from None
            transport.on_warning(str(error))
            return {self._member: []}
