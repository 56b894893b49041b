"""Only mypy reads this file. It fails if a type is not exact, or if it accepts one of the marked mistakes."""

import asyncio
from collections.abc import Generator, Iterator
from dataclasses import asdict, dataclass
from typing import Any

from typing_extensions import assert_type

import cartwheel
import cartwheel.asyncio
from cartwheel import Cursor, Entry, Page


@dataclass
class User:
    name: str


def check_blocking(db: cartwheel.Client) -> Generator[Entry | Cursor, None, None]:
    bucket = assert_type(db.session().bucket("b", r=1), cartwheel.Bucket)
    assert_type(bucket.fetch(key="k"), Entry)
    assert_type(bucket.put("k", 1, ttl=5), int)
    assert_type(bucket.delete("k", deadline=1), bool)
    assert_type(bucket.keys(), cartwheel.Listing[str])
    assert_type(bucket.query_keys("age_int", 1).page(), Page[str])
    assert_type(bucket.fetch("k").value, Any)
    assert_type(bucket.batch().get("k"), cartwheel.Batch)
    assert_type(db.set("b", "k").get(), set[str])
    assert_type(db.session().export(), str)
    with db.lock("b", "k") as lease:
        assert_type(lease.token, int)
    bucket.get(1)  # type: ignore[arg-type]
    db.lock("b")  # type: ignore[call-arg]
    return bucket.watch()


def check_typed_bucket(db: cartwheel.Client) -> Iterator[str]:
    users = assert_type(db.bucket("b", encode=asdict, decode=lambda fields: User(**fields)), cartwheel.Bucket[User])
    assert_type(users.get("k"), User | None)
    assert_type(users.fetch("k").value, User)
    assert_type(users.update("k", lambda user: User(user.name.upper())), User)
    assert_type(users.entries().page().items, list[Entry[User]])
    assert_type(next(users.query("age_int", 1)), Entry[User])
    assert_type(next(users.watch()), Entry[User] | Cursor)
    users.put("k", "anna")  # type: ignore[arg-type]
    users.batch().get("k").put("k", "anna")  # type: ignore[arg-type]
    return users.keys()


async def check_typed_asyncio_bucket(db: cartwheel.asyncio.Client) -> None:
    users = db.bucket("b", encode=asdict, decode=lambda fields: User(**fields))
    assert_type(await users.get("k"), User | None)
    assert_type(await users.entries().page(), Page[Entry[User]])
    await users.put("k", "anna")  # type: ignore[arg-type]


async def check_asyncio(db: cartwheel.asyncio.Client) -> None:
    bucket = assert_type(db.session().bucket("b", r=1), cartwheel.asyncio.Bucket)
    assert_type(await bucket.fetch("k"), Entry)
    assert_type(bucket.keys(), cartwheel.asyncio.Listing[str])
    assert_type(await db.counter("b", "k").increment(), int | None)
    assert_type(await asyncio.create_task(db.lock("b", "k")), cartwheel.asyncio.Lease)
    async with db.lock("b", "k") as lease:
        assert_type(lease, cartwheel.asyncio.Lease)
    async for event in bucket.watch():
        assert_type(event, Entry | Cursor)
    bucket.put("k", 1)  # type: ignore[unused-coroutine]
