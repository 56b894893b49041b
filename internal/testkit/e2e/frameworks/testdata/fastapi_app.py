"""A FastAPI application that holds a lock while it follows a feed, and serves the keys that it has seen."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import cartwheel.asyncio
from fastapi import FastAPI

keys: list[str] = []


async def follow(db: cartwheel.asyncio.Client) -> None:
    async with db.lock("locks", "reader", ttl=3600):
        async for event in db.bucket("news").watch("all", enable=True):
            if isinstance(event, cartwheel.Entry):
                keys.append(event.key)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with cartwheel.asyncio.Client(os.environ["ENDPOINT"]) as db:
        task = asyncio.create_task(follow(db))
        yield
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


app = FastAPI(lifespan=lifespan)


@app.get("/")
async def seen() -> list[str]:
    return keys
