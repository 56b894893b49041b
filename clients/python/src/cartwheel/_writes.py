"""The rules for puts and deletes. Nothing in this module does I/O.

The fields of a write have the names that they have in a line of a batch. A single request sends them as headers.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ._entry import Sibling, encode_json, encode_value, newest, parse_content_type
from ._protocol import Document, Lifetime, Request, format_ttl

_HEADER_OF_FIELD = {
    "content_type": "Content-Type",
    "content_encoding": "Content-Encoding",
    "expires": "X-Cartwheel-Expires",
    "link": "Link",
    "if_match": "If-Match",
    "if_none_match": "If-None-Match",
}
_META_NAME = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+")
_CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_GZIP_MAGIC = b"\x1f\x8b"


def condition_fields(if_version: int | None, if_absent: bool = False) -> Document:
    fields = {}
    if if_version:
        fields["if_match"] = f'"{if_version}"'
    if if_absent or if_version == 0:
        fields["if_none_match"] = "*"
    return fields


def attribute_fields(ttl: Lifetime | None, meta: Mapping[str, str] | None) -> Document:
    fields: Document = {}
    if ttl is not None and ttl != "never":  # A put replaces the old expiry time anyway.
        fields["expires"] = format_ttl(ttl)
    if meta:
        _check_meta(meta)
        fields["meta"] = dict(meta)
    return fields


def _check_meta(meta: Mapping[str, str]) -> None:
    """Reject what a header would not carry unchanged."""
    for name, value in meta.items():
        if not isinstance(name, str) or not isinstance(value, str):
            raise TypeError(f"the names and values of metadata must be of the type str, unlike {name!r}: {value!r}")
        if not _META_NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not a valid name for metadata; use letters, digits and dashes")
        if _CONTROL_CHARACTER.search(value) or value != value.strip():
            raise ValueError(f"the metadata {name!r} has a control character, or starts or ends with white space")
    if len({name.lower() for name in meta}) < len(meta):
        raise ValueError("two names of the metadata differ only in case")


def check_removal_context(context: str | None) -> None:
    if context is not None and not context:
        raise ValueError("an empty context removes nothing; pass the context of an entry, or omit the context")


def to_request(method: str, path: str, fields: Document, context: str | None, body: bytes | None = None) -> Request:
    """Return the request for a write to one key. Only Riak's path adds a value without replacing any."""
    is_v1 = context is None or bool(context)
    prefix = "X-Cartwheel" if is_v1 else "X-Riak"

    headers = {_HEADER_OF_FIELD[name]: value for name, value in fields.items() if name in _HEADER_OF_FIELD}
    for name, value in fields.get("meta", {}).items():
        headers[f"{prefix}-Meta-{name}"] = value
    for name, terms in fields.get("indexes", {}).items():
        headers[f"{prefix}-Index-{name}"] = ", ".join(terms)
    if context:
        headers["X-Cartwheel-Context"] = context

    return Request(method, path, {}, headers, body, is_v1=is_v1, is_put=body is not None, context=context)


def context_for_repeat(read: Document | None, is_put: bool) -> str | None:
    """Return the context with which to repeat a write that had none, given a read after its last attempt.

    Without a context, the node would read the key again, and the repeated write could replace later writes.
    """
    if read is None or not read.get("context"):
        return "" if is_put else None

    # A linearizable key would treat the context as a condition. Its read has no receipt until its type is created.
    receipt = read.get("receipt")
    if not receipt or "consistency=linearizable" in receipt:
        return None
    return str(read["context"])


def encode_update(value: Any, siblings: list[Sibling], ttl: Lifetime | None) -> tuple[bytes, Document]:
    """Return the body and the fields with which an update replaces siblings, and keeps their attributes."""
    if not siblings:
        body, content_type = encode_value(value)
        return body, {"content_type": content_type, **attribute_fields(ttl, None)}

    old = newest(siblings)
    body, content_type, content_encoding = _encode_like(old, value)
    fields = {
        "content_type": content_type,
        "content_encoding": content_encoding,
        "meta": old.meta,
        "indexes": old.indexes,
        "link": old.link,
        **attribute_fields(ttl, None),
    }

    expiry_times = [sibling.expires for sibling in siblings if sibling.expires]
    if ttl is None and len(expiry_times) == len(siblings):
        fields["expires"] = max(expiry_times).isoformat()
    return body, {name: field for name, field in fields.items() if field}


def _encode_like(old: Sibling, value: Any) -> tuple[bytes, str, str]:
    """Return the body, the content type and the content encoding. The old ones stay as far as they fit the value."""
    body, own_type = encode_value(value)
    old_kind, charset = parse_content_type(old.content_type)
    kind, _ = parse_content_type(own_type)

    if kind == "bytes" and old.content_encoding:  # The change has received the encoded bytes.
        is_decompressed = old.content_encoding.lower() == "gzip" and not body.startswith(_GZIP_MAGIC)
        return body, old.content_type, "" if is_decompressed else old.content_encoding

    was_json_string = old_kind == "json" and old.data.lstrip().startswith(b'"')
    if kind == "text" and was_json_string:
        body, kind = encode_json(value), "json"
    if kind != old_kind:
        return body, own_type, ""

    if kind == "bytes" or charset == "utf-8":
        return body, old.content_type, ""
    if kind == "text":
        with suppress(UnicodeEncodeError, LookupError):
            return value.encode(charset), old.content_type, ""
    return body, old.content_type.partition(";")[0] + "; charset=utf-8", ""
