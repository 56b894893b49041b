"""Lists and index queries. Each page is a request of its own, which can fail over to another node."""

from collections import deque
from collections.abc import AsyncIterator, Callable
from typing import Any

from ._errors import PartialResultError
from ._protocol import Options, Request
from ._runtime import T
from ._transport import Transport

PAGE_SIZE = 1000


class Pages(AsyncIterator[T]):
    """The elements of the list `member` from all pages. `convert` receives keys and terms percent-encoded."""

    def __init__(
        self,
        transport: Transport,
        path: str,
        query: Options,
        member: str,
        convert: Callable[[Any], T],
        allow_empty: bool = False,
    ) -> None:
        self._transport = transport
        self._request = Request("GET", path, {**query, "encoding": "url"}, allows_empty_index=allow_empty)
        self._member = member
        self._convert = convert
        self._elements: deque[Any] = deque()
        self._gaps: dict[int, str] = {}
        self._has_more = True
        self._is_reading = False

    async def __anext__(self) -> T:
        while self._has_more and not self._elements:
            await self._read_page()
        if self._elements:
            return self._convert(self._elements.popleft())
        if gaps := self._gaps:
            raise PartialResultError(f"results may be missing in {len(gaps)} partitions: {gaps[min(gaps)]}", gaps)
        raise StopAsyncIteration

    async def _read_page(self) -> None:
        if self._is_reading:
            raise ValueError("another task is already reading from this iterator")
        self._is_reading = True
        try:
            page = (await self._transport.send(self._request)).document
        finally:
            self._is_reading = False
        if late_warning := page.get("warning"):
            self._transport.on_warning(late_warning)
        self._gaps.update((gap["partition"], gap["reason"]) for gap in page.get("gaps", []))
        self._elements.extend(page[self._member])
        self._has_more = bool(page.get("continuation"))
        self._request.query["continuation"] = page.get("continuation", "")
