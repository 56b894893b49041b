"""The conversion between Python values and stored values."""

import base64
import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any

from ._errors import SiblingsError
from ._protocol import Document, parse_version, unescape

Merge = Callable[[list[Any]], Any]


def encode_json(value: Any) -> bytes:
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()


def _has_converted_key(value: Any) -> bool:
    """Report whether JSON turns a key of a dictionary into a string. The value must have no cycle."""
    pending = [value]
    for item in pending:
        if isinstance(item, dict):
            for key in item:
                if not isinstance(key, str):
                    return True
            pending += item.values()
        elif isinstance(item, (list, tuple)):
            pending += item
    return False


def encode_value(value: Any, bucket_path: str, warn: Callable[[str], None]) -> tuple[bytes, str]:
    """Return the body and the content type with which a value is stored."""
    if value is None:
        raise TypeError("None cannot be stored, because it stands for a missing key; use delete to remove a key")
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value), "application/octet-stream"
    if isinstance(value, str):
        return value.encode(), "text/plain"
    body = encode_json(value)
    if _has_converted_key(value):
        warn(
            f"A value for {bucket_path} has a dictionary key that is not a string. JSON stores that key as a string, "
            "and a read returns the string. Convert the keys before you store the value."
        )
    return body, "application/json"


def _parse_time(text: str | None) -> datetime | None:
    if not text:
        return None
    # Python 3.10 accepts neither "Z" nor a fraction with an arbitrary number of digits.
    text = re.sub(r"\.(\d+)", lambda fraction: "." + fraction[1].ljust(6, "0")[:6], text)
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


@dataclass(frozen=True)
class Sibling:
    """One stored value of a key, before it is decoded."""

    data: bytes
    content_type: str
    content_encoding: str
    expires: datetime | None

    def decode(self) -> Any:
        """Return JSON as Python objects, text as str, and anything else as bytes. Invalid data raises ValueError."""
        media_type, _, parameters = self.content_type.lower().partition(";")
        if self.content_encoding:
            return self.data
        if media_type.endswith(("/json", "+json")):
            return json.loads(self.data)
        if media_type.startswith("text/"):
            charset = parameters.partition("charset=")[2].strip('" ')
            return self.data.decode(charset or "utf-8")
        return self.data


def _parse_sibling(document: Document) -> Sibling:
    expires = _parse_time(document.get("expires"))
    if "type" in document:  # The value of a data type is JSON instead of a string.
        return Sibling(encode_json(document["value"]), "application/json", "", expires)
    data = document.get("data")
    if data is None:
        data = base64.b64decode(document["base64"]) if "base64" in document else document.get("value", "").encode()
    return Sibling(data, document.get("content_type", ""), document.get("content_encoding", ""), expires)


class Entry:
    """The state of a key. Values are decoded when they are first used, so one bad value does not end a list or feed.

    Attributes:
        key: The key.
        siblings: The stored values. A missing key has none, and concurrent writes can leave several.
        context: Pass the context to a put or delete, to replace exactly these values.
        version: The version of a linearizable key that has a value, and otherwise 0.
        term: The term under which an index query has found the key, and otherwise None.
        refresh_at: In a bucket with `resolve`, when the expiry of a sibling can change the value.
    """

    def __init__(self, key: str, document: Document, merge: Merge | None) -> None:
        stored = [] if document["status"] == 404 else document.get("siblings", [document])
        self.key = key
        self.siblings = [_parse_sibling(sibling) for sibling in stored if not sibling.get("deleted")]
        self.context: str = document.get("context", "")
        self.version = parse_version(document.get("version"))
        self.term = unescape(document["term"]) if "term" in document else None
        self.refresh_at = _parse_time(document.get("refresh_at"))
        self._merge = merge

    def __repr__(self) -> str:
        return f"Entry(key={self.key!r}, siblings={self.siblings!r})"

    @property
    def exists(self) -> bool:
        return bool(self.siblings)

    @property
    def expires(self) -> datetime | None:
        """When the first of the values expires, or None if none of them does."""
        return min((sibling.expires for sibling in self.siblings if sibling.expires), default=None)

    @cached_property
    def values(self) -> list[Any]:
        """The decoded siblings."""
        return [sibling.decode() for sibling in self.siblings]

    @cached_property
    def value(self) -> Any:
        """The decoded value, or None for a missing key. Siblings are passed to the bucket's merge function."""
        if len(self.values) <= 1:
            return self.values[0] if self.values else None
        if self._merge is None:
            if len({(sibling.data, sibling.content_type, sibling.content_encoding) for sibling in self.siblings}) == 1:
                return self.values[0]
            raise SiblingsError(
                f"the key {self.key!r} has {len(self.values)} concurrent values; "
                'open its bucket with merge=FUNCTION, or with resolve="lww" to see only the latest value'
            )
        return self._merge(self.values)


def context_to_overwrite(document: Document) -> str:
    """Return the context with which an unconditional put replaces the values of a read."""
    # A linearizable key would treat the context as a condition. Its read has no receipt until its type is created.
    receipt = document.get("receipt")
    if receipt is None or "consistency=linearizable" in receipt:
        return ""
    return str(document.get("context", ""))
