"""Only mypy reads this file. It fails if a type is not exact, or if it accepts one of the marked mistakes."""

import asyncio
from collections.abc import AsyncIterator, Generator, Iterator

from typing_extensions import assert_type

import cartwheel
import cartwheel.asyncio
from cartwheel import Cursor, Entry


def check_blocking(db: cartwheel.Client) -> Generator[Entry | Cursor, None, None]:
    bucket = assert_type(db.session().bucket("b", r=1), cartwheel.Bucket)
    assert_type(bucket.fetch(key="k"), Entry)
    assert_type(bucket.put("k", 1, ttl=5), int)
    assert_type(bucket.keys(), Iterator[str])
    assert_type(bucket.batch().get("k"), cartwheel.Batch)
    assert_type(db.set("b", "k").get(), set[str])
    assert_type(db.session().export(), str)
    with db.lock("b", "k") as lease:
        assert_type(lease.token, int)
    bucket.get(1)  # type: ignore[arg-type]
    db.lock("b")  # type: ignore[call-arg]
    return bucket.watch()


async def check_asyncio(db: cartwheel.asyncio.Client) -> None:
    bucket = assert_type(db.session().bucket("b", r=1), cartwheel.asyncio.Bucket)
    assert_type(await bucket.fetch("k"), Entry)
    assert_type(bucket.keys(), AsyncIterator[str])
    assert_type(await db.counter("b", "k").increment(), int | None)
    assert_type(await asyncio.create_task(db.lock("b", "k")), cartwheel.asyncio.Lease)
    async with db.lock("b", "k") as lease:
        assert_type(lease, cartwheel.asyncio.Lease)
    async for event in bucket.watch():
        assert_type(event, Entry | Cursor)
    bucket.put("k", 1)  # type: ignore[unused-coroutine]
