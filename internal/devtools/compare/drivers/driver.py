"""Performs the operations of "peers --failures" with the default Python client. failure_scripts.go has the protocol."""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

import cartwheel

endpoints, bucket, size, threads = sys.argv[1:]
db = cartwheel.Client(endpoints)
values = db.bucket(bucket)
linearizable = db.bucket(bucket, type="consistent")


def perform(op: str, key: str) -> None:
    if op == "get":
        if values.get(key) is None:
            raise KeyError(key)
    elif op == "put":
        values.put(key, os.urandom(int(size)), context="")
    elif op == "counter":
        db.counter(bucket, key).increment()
    elif op == "cas":
        linearizable.put(key, os.urandom(int(size)), if_version=linearizable.fetch(key).version)
    else:
        raise ValueError(f"unknown operation {op}")


def respond(line: str) -> None:
    number, op, key = line.split()
    failure = ""
    try:
        perform(op, key)
    except Exception as error:  # noqa: BLE001 (the benchmark reports every kind of error)
        failure = repr(error)[:300].replace("\n", " ")
    os.write(1, f"{number} {failure}\n".encode())  # A short write to a pipe is atomic.


with ThreadPoolExecutor(int(threads)) as pool:
    for request in sys.stdin:
        pool.submit(respond, request)
