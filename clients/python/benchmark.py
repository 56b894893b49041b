"""Compares the CPU time of the clients with that of bare http.client. Usage: benchmark.py URL...

The benchmark writes to the bucket python-benchmark, and deletes its keys at the end.
"""

import asyncio
import itertools
import os
import random
import statistics
import sys
import time
from collections.abc import Callable
from http.client import HTTPConnection
from urllib.parse import urlsplit

import cartwheel
import cartwheel.asyncio

BUCKET = "python-benchmark"
ROUNDS = 15
CALLS_BY_SIZE = {100: 150, 500_000: 15}


class BareBucket:
    """Makes the same number of requests as the clients, on open connections to the same nodes."""

    def __init__(self, urls: list[str]) -> None:
        self._connections = itertools.cycle([HTTPConnection(urlsplit(url).netloc) for url in urls])

    def get(self, key: str) -> bytes:
        return self._send("GET", key, None, {})

    def put(self, key: str, value: bytes) -> None:
        self._send("POST", key, value, {"Content-Type": "application/octet-stream"})

    def _send(self, method: str, key: str, body: bytes | None, headers: dict[str, str]) -> bytes:
        connection = next(self._connections)
        connection.request(method, f"/v1/buckets/{BUCKET}/keys/{key}", body, headers)
        response = connection.getresponse()
        if response.status >= 300:
            raise RuntimeError(f"the {method} of {key} returned {response.status}")
        return response.read()


async def measure(call: Callable[..., object], arguments: tuple[object, ...], count: int) -> float:
    """Return the microseconds of CPU time per call."""
    start = time.process_time()
    for _ in range(count):
        if asyncio.iscoroutine(result := call(*arguments)):
            await result
    return (time.process_time() - start) / count * 1e6


async def compare(calls: list[Callable[..., object]], arguments: tuple[object, ...], count: int) -> str:
    """Return the median time of the first call, and the median ratio of each other call to the first."""
    rounds = []
    for _ in range(1 + ROUNDS):
        rounds.append({call: await measure(call, arguments, count) for call in random.sample(calls, len(calls))})
    del rounds[0]  # This round opens the connections.
    bare, *clients = calls
    ratios = [f"{statistics.median(times[call] / times[bare] for times in rounds):.2f}" for call in clients]
    return " | ".join([f"{statistics.median(times[bare] for times in rounds):.0f} µs", *ratios])


async def main(urls: list[str]) -> None:
    print("| Call | `http.client` | `cartwheel` | `cartwheel.asyncio` |\n|---|---|---|---|")
    with cartwheel.Client(urls) as db:
        async with cartwheel.asyncio.Client(urls) as async_db:
            bare, blocking, awaited = BareBucket(urls), db.bucket(BUCKET), async_db.bucket(BUCKET)
            for size, count in CALLS_BY_SIZE.items():
                key, value = str(size), os.urandom(size)
                blocking.put(key, value, w="all")
                if not value == bare.get(key) == blocking.get(key) == await awaited.get(key):
                    raise RuntimeError(f"a read of {key} returned another value")
                gets = await compare([bare.get, blocking.get, awaited.get], (key,), count)
                puts = await compare([bare.put, blocking.put, awaited.put], (key, value), count // 3)
                print(f"| `get`, {size:,} bytes | {gets} |\n| `put`, {size:,} bytes | {puts} |")
                blocking.delete(key)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:] or ["http://127.0.0.1:8098", "http://127.0.0.1:8108", "http://127.0.0.1:8118"]))
