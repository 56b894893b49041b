"""Runs every pair of options against real nodes. Each pair works, or is refused with its reason."""

import inspect
import itertools
import secrets
import unittest
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from support import TIMEOUT, setting

import cartwheel
from cartwheel._bucket import Bucket
from cartwheel._client import Store
from cartwheel._protocol import ALL_OPTIONS, READ_OPTIONS, READ_WRITE_OPTIONS


def keywords(function: Callable[..., object]) -> set[str]:
    parameters = inspect.signature(function).parameters.values()
    return {parameter.name for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY}


# The names come from the package, so a new option fails the test until option_values has a value for it.
CLIENT_OPTIONS = keywords(cartwheel.Client)
BUCKET_OPTIONS = keywords(Store.bucket) - {"type"}  # Every pair runs in both kinds of bucket type.
CALL_OPTIONS = {"get": keywords(Bucket.get), "put": keywords(Bucket.put), "delete": keywords(Bucket.delete)}
SENT_OPTIONS = {"get": READ_OPTIONS, "put": READ_WRITE_OPTIONS, "delete": READ_WRITE_OPTIONS}
SHARED_OPTIONS = CLIENT_OPTIONS | BUCKET_OPTIONS | ALL_OPTIONS | {"endpoints", "session", "batch"}

# These are the only errors that are allowed. A row applies to a case that has all of its words.
REFUSALS = [
    ({"if_absent", "default"}, "consistent bucket type"),
    ({"if_version", "default"}, "consistent bucket type"),
    *[({name, "consistent"}, "Every request") for name in ALL_OPTIONS],
]


def option_values(current: cartwheel.Entry) -> dict[str, Any]:
    """Return a value for each option. All conditions are true of `current`."""
    return {
        **secure_settings(),
        "timeout": TIMEOUT / 2,
        "retries": 0,
        "on_warning": lambda _: None,
        "allow_insecure_token": True,
        "merge": max,
        "encode": str,
        "decode": str,
        "deadline": TIMEOUT,
        "meta": {"by": "anna"},
        "consistency": "quorum",
        **dict.fromkeys(["r", "pr", "w", "pw", "dw"], "all"),
        "sloppy_quorum": False,
        "node_confirms": 1,
        "notfound_ok": False,
        "basic_quorum": True,
        "read_repair": "before",
        "resolve": "lww",
        "ttl": 3600,
        "content_type": "text/html",
        "context": current.context,
        "if_absent": True,
        "if_version": current.version,
        "request_id": secrets.token_hex(16),
    }


def secure_settings() -> dict[str, Any]:
    return {"tls": setting("TEST_CA_FILE"), "token": Path(setting("TEST_TOKEN_FILE")).read_text()}


def select(options: dict[str, Any], names: Collection[str]) -> dict[str, Any]:
    return {name: options[name] for name in names}


def connect(pair: set[str], **options: Any) -> cartwheel.Client:
    endpoints = setting("TEST_ENDPOINTS").split(",")
    defaults: dict[str, Any] = {"timeout": TIMEOUT, "on_warning": lambda _: None}
    if pair & {"tls", "token"}:
        endpoints = [setting("TEST_SECURE_ENDPOINT")]
        defaults |= secure_settings()
    return cartwheel.Client(endpoints if "endpoints" in pair else endpoints[0], **(defaults | options))


class OptionPairTest(unittest.TestCase):
    def test_every_pair(self) -> None:
        self.name = secrets.token_hex(8)
        with connect(set()) as plain, connect({"tls"}) as secure, ThreadPoolExecutor(8) as pool:
            cases = {}
            for operation, bucket_type in itertools.product(CALL_OPTIONS, ["default", "consistent"]):
                for pair in itertools.combinations(sorted(SHARED_OPTIONS | CALL_OPTIONS[operation]), 2):
                    db = secure if "tls" in pair or "token" in pair else plain
                    name = " ".join([*pair, operation, bucket_type])
                    cases[name] = pool.submit(self.check, db, set(pair), operation, bucket_type)

            for name, case in cases.items():
                with self.subTest(name):
                    case.result()

    def check(self, db: cartwheel.Client, pair: set[str], operation: str, bucket_type: str) -> None:
        """Check the result and the effect of one operation. A refusal must change nothing."""
        quorums = {"pr": "all", "pw": "all"} if bucket_type == "default" else {}
        witness = db.bucket(self.name, type=bucket_type, **quorums)
        key = secrets.token_hex(8)
        before = None if "if_absent" in pair else "old"
        if before:
            witness.put(key, before, context="")
        current = witness.fetch(key)

        unused = set() if "batch" in pair else ALL_OPTIONS - SENT_OPTIONS[operation]
        if operation == "put" and "context" in pair and "batch" not in pair:
            unused |= {"r", "pr"}
        if pair & {"if_absent", "if_version"} and "batch" not in pair:
            unused |= {"consistency"}  # A condition sets the level.

        reasons = [reason for words, reason in REFUSALS if words <= pair - unused | {operation, bucket_type}]
        if reasons:
            with self.assertRaisesRegex((cartwheel.RequestError, TypeError), "|".join(reasons)):
                self.call(pair, operation, bucket_type, current)
            self.assertEqual(witness.get(key), before)
            return

        result = self.call(pair, operation, bucket_type, current)
        if operation == "get":
            self.assertEqual(result.value if "batch" in pair else result, before)
        elif operation == "put":
            after = witness.fetch(key)
            self.assertEqual(after.value, "new")
            self.assertEqual(after.expires is not None, "ttl" in pair)
            self.assertEqual(bool(after.meta), "meta" in pair)
        else:
            self.assertIsNone(witness.get(key))

    def call(self, pair: set[str], operation: str, bucket_type: str, current: cartwheel.Entry) -> Any:
        values = option_values(current)
        quorums = select(values, pair & ALL_OPTIONS)
        options = select(values, pair & CALL_OPTIONS[operation])
        arguments = [current.key, "new"] if operation == "put" else [current.key]

        with connect(pair, **select(values, pair & CLIENT_OPTIONS)) as db:
            store = db.session() if "session" in pair else db
            bucket = store.bucket(self.name, type=bucket_type, **select(values, pair & BUCKET_OPTIONS))
            if "batch" not in pair:
                return getattr(bucket, operation)(*arguments, **options, **quorums)

            deadline = options.pop("deadline", None)
            batch = getattr(bucket.batch(**quorums), operation)(*arguments, **options)
            try:
                return batch.execute(deadline=deadline)[0]
            except cartwheel.BatchError as error:
                raise error.results[0] from error
