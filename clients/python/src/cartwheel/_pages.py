"""Lists and index queries. Each page is a request of its own, which can fail over to another node."""

from collections.abc import Iterator
from typing import Any

from ._errors import PartialResultError
from ._protocol import Options, Request
from ._transport import Transport

PAGE_SIZE = 1000


def iterate_pages(transport: Transport, path: str, query: Options, member: str) -> Iterator[Any]:
    """Yield the elements of the list `member` from all pages. Keys and terms remain percent-encoded."""
    request = Request("GET", path, {**query, "encoding": "url"})
    gaps: dict[int, str] = {}
    while True:
        page = transport.send(request).document
        gaps.update((gap["partition"], gap["reason"]) for gap in page.get("gaps", []))
        yield from page[member]
        if not page.get("continuation"):
            break
        request.query["continuation"] = page["continuation"]
    if gaps:
        raise PartialResultError(f"results may be missing in {len(gaps)} partitions: {gaps[min(gaps)]}", gaps)
