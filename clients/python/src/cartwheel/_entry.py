"""The conversion between Python values and stored values."""

import base64
import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import TYPE_CHECKING, Any, Generic, cast

from ._errors import SiblingsError
from ._protocol import Document, parse_version, unescape

if TYPE_CHECKING:  # Only type checkers need the default, which the standard library lacks before Python 3.13.
    from typing_extensions import TypeVar

    V = TypeVar("V", default=Any)
else:
    from typing import TypeVar

    V = TypeVar("V")

_JSON = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))
_SCALAR_TYPES = frozenset({str, int, float, bool, type(None)})
_MONTHS = "JanFebMarAprMayJunJulAugSepOctNovDec"


@dataclass(frozen=True)
class Codec(Generic[V]):
    """The functions with which a bucket was opened."""

    merge: Callable[[list[V]], V] | None = None
    encode: Callable[[V], Any] | None = None
    decode: Callable[[Any], V] | None = None

    def to_storable(self, value: V) -> Any:
        return self.encode(value) if self.encode else value

    def from_sibling(self, sibling: "Sibling") -> V:
        stored: V = sibling.decode()
        return self.decode(stored) if self.decode else stored


PLAIN = Codec[Any]()


def encode_json(value: Any) -> bytes:
    text = _JSON.encode(value)  # This rejects cycles, so the search below ends.
    pending = [value]
    for item in pending:
        if type(item) in _SCALAR_TYPES:  # Most items are scalars, and this test is cheaper than the next two.
            continue
        if isinstance(item, dict):
            for key in item:
                if not isinstance(key, str):
                    raise TypeError(f"JSON would turn the dictionary key {key!r} into a string; convert it yourself")
            pending += item.values()
        elif isinstance(item, (list, tuple)):
            pending += item
    return text.encode()


def encode_value(value: Any, content_type: str | None = None) -> tuple[bytes, str]:
    """Return the body and the content type with which a value is stored."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value), content_type or "application/octet-stream"
    if isinstance(value, str):
        charset = parse_content_type(content_type)[1] if content_type else "utf-8"
        return value.encode(charset), content_type or "text/plain"
    if value is None:
        raise TypeError("None cannot be stored, because it stands for a missing key; use delete to remove a key")
    return encode_json(value), content_type or "application/json"


def parse_content_type(content_type: str) -> tuple[str, str]:
    """Return the kind of a value, which is "json", "text" or "bytes", and its charset."""
    media_type, _, parameters = content_type.lower().partition(";")
    charset = parameters.partition("charset=")[2].strip('" ') or "utf-8"
    if media_type.endswith(("/json", "+json")):
        return "json", charset
    return "text" if media_type.startswith("text/") else "bytes", charset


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
    meta: dict[str, str] = field(default_factory=dict, hash=False)
    indexes: dict[str, list[str]] = field(default_factory=dict, hash=False)  # the terms that were sent as headers
    link: str = field(default="", repr=False, compare=False)
    last_modified: str = field(default="", repr=False, compare=False)

    def decode(self) -> Any:
        """Return JSON as Python objects, text as str, and anything else as bytes. Invalid data raises ValueError."""
        kind, charset = parse_content_type(self.content_type)
        if self.content_encoding or kind == "bytes":
            return self.data
        return json.loads(self.data) if kind == "json" else self.data.decode(charset)


def newest(siblings: list[Sibling]) -> Sibling:
    """Return the sibling that was written last. The times have whole seconds, as in "Tue, 05 Jan 2027 17:55:59 GMT"."""

    def written_at(sibling: Sibling) -> tuple[str, int, str, str]:
        date = sibling.last_modified
        return date[12:16], _MONTHS.find(date[8:11]), date[5:7], date[17:]

    return max(reversed(siblings), key=written_at)


def _parse_sibling(document: Document) -> Sibling:
    get = document.get
    expires = _parse_time(get("expires"))
    if "type" in document:  # The value of a data type is JSON instead of a string.
        return Sibling(_JSON.encode(document["value"]).encode(), "application/json", "", expires)

    if "data" in document:
        data = document["data"]
    elif "base64" in document:
        data = base64.b64decode(document["base64"])
    elif "json" in document:
        data = json.dumps(document["json"], ensure_ascii=False, separators=(",", ":")).encode(errors="backslashreplace")
    else:
        data = get("value", "").encode()

    return Sibling(
        data,
        get("content_type", ""),
        get("content_encoding", ""),
        expires,
        get("meta", {}),
        get("indexes", {}),
        get("link", ""),
        get("last_modified", ""),
    )


class Entry(Generic[V]):
    """The state of a key. Values are decoded when they are first used, so one bad value does not end a list or feed.

    Attributes:
        key: The key.
        siblings: The stored values. A missing key has none, and concurrent writes can leave several.
        context: Pass the context to a put or delete, to replace exactly these values.
        version: The version of a linearizable key that has a value, and otherwise 0.
        term: The term under which an index query has found the key, and otherwise None.
        refresh_at: In a bucket with `resolve`, when the expiry of a sibling can change the value.
    """

    def __init__(self, key: str, document: Document, codec: Codec[V]) -> None:
        stored = [] if document["status"] == 404 else document.get("siblings", [document])
        self.key = key
        self.siblings = [_parse_sibling(sibling) for sibling in stored]
        self.context: str = document.get("context", "")
        self.version = parse_version(document.get("version"))
        self.term = unescape(document["term"]) if "term" in document else None
        self.refresh_at = _parse_time(document.get("refresh_at"))
        self._codec = codec

    def __repr__(self) -> str:
        return f"Entry(key={self.key!r}, siblings={self.siblings!r})"

    @property
    def exists(self) -> bool:
        return bool(self.siblings)

    @property
    def expires(self) -> datetime | None:
        """When the first of the values expires, or None if none of them does."""
        return min((sibling.expires for sibling in self.siblings if sibling.expires), default=None)

    @property
    def meta(self) -> dict[str, str]:
        """The metadata of the newest value, with names in lower case."""
        return newest(self.siblings).meta if self.siblings else {}

    @cached_property
    def values(self) -> list[V]:
        """The decoded siblings."""
        return [self._codec.from_sibling(sibling) for sibling in self.siblings]

    @cached_property
    def value(self) -> V:
        """The decoded value, or None for a missing key. Siblings are passed to the bucket's merge function."""
        if len(self.values) <= 1:
            return self.values[0] if self.values else cast(V, None)
        if self._codec.merge is None:
            if len({(sibling.data, sibling.content_type, sibling.content_encoding) for sibling in self.siblings}) == 1:
                return self.values[0]
            raise SiblingsError(
                f"the key {self.key!r} has {len(self.values)} concurrent values; "
                'open its bucket with merge=FUNCTION, or with resolve="lww" to see only the latest value'
            )
        return self._codec.merge(self.values)
