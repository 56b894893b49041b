"""The properties of a bucket, and its declared indexes."""

from collections.abc import Mapping
from typing import Any

from ._entry import encode_json
from ._errors import RequestError, UnavailableError, UnknownOutcomeError
from ._protocol import Document, Request, new_request_id
from ._transport import Transport

_POLL_INTERVAL = 0.2
# One member may lack a confirmed declaration for a while. After this many polls in a row, the index has been dropped.
_MAX_MISSES = 50


async def set_properties(transport: Transport, path: str, properties: Mapping[str, Any]) -> None:
    changes = dict(properties)
    if isinstance(changes.get("indexes"), Mapping):
        # A node of the PreviousRelease, 0.14.0, would replace all declarations. It rejects this removal of nothing.
        changes["indexes"] = {**changes["indexes"], f"requires-0.15.0-{new_request_id()}_bin": None}

    request = Request("PUT", f"{path}/props", {}, {"Content-Type": "application/json"}, encode_json({"props": changes}))
    request.request_id = ""  # The request is a write, but a node cannot recognize its retry.
    try:
        await transport.send(request)
    except UnknownOutcomeError as error:
        cause = str(error).partition("; ")[2]
        raise UnknownOutcomeError(f"the change may not be in force on all nodes, so repeat it; {cause}") from None


async def await_index(transport: Transport, path: str, name: str) -> None:
    misses = 0
    while transport.time_left:
        index = await _read_index(transport, path, name)
        if index and index["state"] == "ready":
            return

        misses = 0 if index else misses + 1
        if misses == _MAX_MISSES:
            raise RequestError(f"the index {name!r} was dropped before it was ready", 400, "unknown_index")
        await transport.sleep(_POLL_INTERVAL)

    message = f"the index {name!r} is declared, but was not ready by the deadline; repeat the call to keep waiting"
    raise UnavailableError(message, 503, "index_building")


async def drop_index(transport: Transport, path: str, name: str) -> None:
    index = await _read_index(transport, path, name)
    if index is None:
        raise RequestError(f"the bucket does not declare the index {name!r}", 400, "unknown_index")
    if index.get("inherited"):
        message = f"the bucket's type declares the index {name!r}, so drop it there with the command cartwheel"
        raise RequestError(message, 400, "unknown_index")

    await set_properties(transport, path, {"indexes": {name: None}})


async def _read_index(transport: Transport, path: str, name: str) -> Document | None:
    reply = await transport.send(Request("GET", f"{path}/index"))
    index: Document | None = reply.document["indexes"].get(name)
    return index
