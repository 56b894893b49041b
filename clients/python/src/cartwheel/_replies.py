"""The conversion of responses to replies. Nothing in this module does I/O.

A read of one key first tries a shortcut, which is a GET of the raw value. The response becomes the document that
format=json would have returned, with bytes in the field "data".
"""

import json
import re
from collections.abc import Iterable
from contextlib import suppress

from ._protocol import Document, NoReplyError, Reply, Request, parse_version

_MAX_MESSAGE_BYTES = 2048
# Every response of a node has either a receipt or this Content-Security-Policy.
_NODE_POLICY = "default-src 'none'; style-src 'unsafe-inline'; sandbox"
_ATTRIBUTE_HEADER = re.compile(r"x-cartwheel-(meta|index)-(.+)")
_INTEGER = re.compile(rb"-?[0-9]+")


def _proxy_advice(path: str) -> str:
    """Continue the message about a request that has not reached its route, if the path has an escaped slash."""
    if "%2F" not in path:
        return ""
    return "; this client has sent a slash in a name as %2F, so check that no proxy decodes, redirects or refuses %2F"


def check_sender(url: str, path: str, status: int, headers: dict[str, str]) -> None:
    """Keep a proxy's redirect, login page or 404 from passing for a result."""
    is_from_node = headers.get("x-cartwheel-receipt") or _NODE_POLICY in headers.get("content-security-policy", "")
    if not is_from_node and (status < 400 or status == 404):
        advice = _proxy_advice(path) if status > 300 else ""
        raise NoReplyError(f"{url} returned a response ({status}) that is not from a Cartwheel node{advice}")


def parse_document(url: str, text: bytes) -> Document:
    try:
        document = json.loads(text.decode())
    except (ValueError, RecursionError) as error:
        document = _parse_without_value(text)
        if document is None:
            raise NoReplyError(f"the response from {url} is incomplete") from error
    if not isinstance(document, dict):
        raise NoReplyError(f"the response from {url} is not a JSON object")
    return document


def parse_lines(url: str, lines: list[bytes]) -> Iterable[Document]:
    """Parse all lines in one call, which is much cheaper. If one is invalid, the lines before it still count."""
    with suppress(ValueError, RecursionError):
        documents: list[Document] = json.loads((b"[%b]" % b",".join(lines)).decode())
        if list(map(type, documents)) == [dict] * len(lines):
            return documents
    return (parse_document(url, line) for line in lines)


def _parse_without_value(line: bytes) -> Document | None:
    """Keep a feed going after a JSON value that exceeds Python's limits. The value is the last member of its line."""
    head, _, value = line.partition(b',"json":')
    if value.endswith(b"}\n"):
        with suppress(ValueError):
            return {**json.loads(head + b"}"), "data": value[:-2]}
    return None


def parse_reply(url: str, request: Request, status: int, headers: dict[str, str], body: bytes) -> Reply:
    is_json = headers.get("content-type", "").startswith("application/json")
    document: Document = {}
    message = code = ""
    if status >= 400:
        if is_json:
            with suppress(NoReplyError):  # A gateway's error may have any body, and its status still counts.
                document = parse_document(url, body)
        message = str(document.get("error") or body[:_MAX_MESSAGE_BYTES].decode(errors="replace")).strip()
        code = headers.get("x-cartwheel-error-code") or str(document.get("code", ""))
        if code == "unknown_route":
            message += _proxy_advice(request.path)

    if request.method == "HEAD":
        document = _to_document(status, headers)
        if status in (404, 409) and document["context"]:  # The key is missing, or has siblings.
            status = 200
    elif request.is_shortcut:
        document = _parse_shortcut(status, headers, body, document)
    elif status == 200 and "/counters/" in request.path and _INTEGER.fullmatch(body):
        document = {"value": int(body)}  # Riak's counter is a bare number.
    elif status == 200 or (status < 400 and is_json and body):
        document = parse_document(url, body)

    was_refused = headers.get("x-cartwheel-refused") == "true"
    retry_after = headers.get("retry-after", "")
    return Reply(
        url,
        status,
        document,
        message,
        outcome=headers.get("x-cartwheel-outcome", "not-applied" if was_refused else ""),
        version=parse_version(headers.get("x-cartwheel-version")),
        session_token=headers.get("x-cartwheel-session", ""),
        retry_after=int(retry_after) if retry_after.isdecimal() else 0,
        code=code,
        warning=headers.get("x-cartwheel-warning", ""),
    )


def _to_document(status: int, headers: dict[str, str]) -> Document:
    return {
        "status": status,
        "context": headers.get("x-cartwheel-context", ""),
        "receipt": headers.get("x-cartwheel-receipt", ""),
        "version": headers.get("x-cartwheel-version"),
        "refresh_at": headers.get("x-cartwheel-refresh-at"),
    }


def _parse_shortcut(status: int, headers: dict[str, str], body: bytes, error: Document) -> Document:
    """Return an empty document if only format=json can give the exact result or error."""
    if "status" in error:  # A missing key, siblings and errors are documents in every format.
        return error

    document = _to_document(status, headers)
    content_type = headers.get("content-type", "")
    if status != 200 or content_type.startswith("application/riak_"):  # The raw state of a data type is opaque.
        return {}
    is_complete = "content-length" in headers and document["context"] and document["receipt"]
    if not is_complete or "content-encoding" in headers:
        return {}  # A proxy may have truncated, compressed or filtered the response.

    document.update(data=body, content_type=content_type)
    document.update(expires=headers.get("x-cartwheel-expires"), link=headers.get("link", ""))
    for header in filter(None, map(_ATTRIBUTE_HEADER.match, headers)):
        if header[1] == "meta":
            document.setdefault("meta", {})[header[2]] = headers[header[0]]
        else:
            document.setdefault("indexes", {})[header[2]] = headers[header[0]].split(", ")
    return document
