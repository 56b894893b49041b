"""Counters, sets and maps, whose concurrent updates the cluster merges."""

from collections.abc import Mapping
from typing import Any, TypeVar

from ._bucket import Bucket
from ._entry import encode_json
from ._protocol import (
    ATTEMPT_HEADER,
    READ_OPTIONS,
    READ_WRITE_OPTIONS,
    Document,
    Lifetime,
    Options,
    Request,
    escape,
    format_ttl,
    options_before_removal,
    select_options,
)
from ._transport import Transport

_Value = TypeVar("_Value")


class _DataType:
    def __init__(self, transport: Transport, path: str, key: str, ttl: Lifetime | None, options: Options) -> None:
        self._transport = transport
        self._bucket = Bucket(transport, path, None, options)
        self._key = key
        self._path = f"{path}/datatypes/{escape(key)}"
        self._key_path = f"{path}/keys/{escape(key)}"
        self._expires = format_ttl(ttl)
        self._options = options

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._path}>"

    async def delete(self, *, context: str | None = None, request_id: str | None = None) -> None:
        """Delete the whole value. A concurrent update survives."""
        document = {} if context is None else await self._read(self._options)
        if "value" not in document:  # Only a majority of the owners can tell that there is nothing to delete.
            document = await self._read(options_before_removal(self._options, {}))

        if "value" in document:  # A built-in type rejects deletes until its first update has created it.
            if context is None and request_id is None:  # A repeated call must spare later updates.
                context = document.get("context", "")
            await self._bucket.delete(self._key, context=context, request_id=request_id)

    async def _read(self, options: Options) -> Document:
        request = Request("GET", self._path, select_options(READ_OPTIONS, options, {}))
        return (await self._transport.send_for_key(self._key_path, request)).document

    async def _read_value(self, expected: type[_Value]) -> _Value:
        document = await self._read(self._options)
        value = document.get("value", expected())
        if not isinstance(value, expected):
            raise TypeError(f"{self!r} has the data type {document['type']}; check the argument type")
        return value

    async def _apply(
        self, operation: Document, request_id: str | None, *, context: str = "", return_value: bool = False
    ) -> Any:
        query = {**select_options(READ_WRITE_OPTIONS, self._options, {}), "returnbody": return_value}
        # The attempt number 2 makes the node look for the caller's id on other replicas. A new id resets it to 1.
        headers = {"Content-Type": "application/json", "X-Cartwheel-Expires": self._expires, ATTEMPT_HEADER: "2"}
        if context:
            headers["X-Riak-Vclock"] = context
        request = Request("POST", self._path, query, headers, encode_json(operation))
        request.identify(request_id)
        return (await self._transport.send_for_key(self._key_path, request)).document.get("value")

    async def _apply_removal(self, operation: Document, context: str | None, request_id: str | None) -> None:
        """Always send a context, so that a retry cannot undo later updates, and a missing element is no error."""
        if context is None:
            document = await self._read(options_before_removal(self._options, {}))
            context = document.get("context")
        if context:
            await self._apply(operation, request_id, context=context)


class Counter(_DataType):
    """A counter, as returned by `Client.counter`."""

    async def get(self) -> int:
        """Return the total, which is 0 for a missing key."""
        return await self._read_value(int)

    async def increment(self, amount: int = 1, *, request_id: str | None = None) -> int | None:
        """Add an amount, which may be negative, and return the new total.

        The result is None if the increment was applied but the node cannot report the total. That happens if the
        counter has expired or been deleted since, or if the session's earlier writes are unreachable.
        """
        total: int | None = await self._apply({"increment": amount}, request_id, return_value=True)
        return total


class Set(_DataType):
    """A set of strings, as returned by `Client.set`. An add wins over a concurrent remove."""

    async def get(self) -> set[str]:
        """Return the elements. A missing key has none."""
        return set(await self._read_value(list))

    async def add(self, *elements: str, request_id: str | None = None) -> None:
        """Add elements."""
        await self._apply({"add_all": elements}, request_id)

    async def remove(self, *elements: str, context: str | None = None, request_id: str | None = None) -> None:
        """Remove elements if they are present. With the context of an Entry, adds after that read stay."""
        await self._apply_removal({"remove_all": elements}, context, request_id)


class Map(_DataType):
    """A map, as returned by `Client.map`. The name of each field ends with the field's kind."""

    async def get(self) -> dict[str, Any]:
        """Return the fields. A missing key has none."""
        return await self._read_value(dict)

    async def update(self, fields: Mapping[str, Any], *, request_id: str | None = None) -> None:
        """Change several fields at once.

        A "_register" takes a string, a "_flag" a bool, and a "_counter" the amount to add. A "_set" takes a list of
        elements to add, or an operation such as {"remove": "tea"}. A "_map" takes the changes of its own fields.
        """
        await self._apply(_map_operation(fields), request_id)

    async def remove(self, *fields: str, context: str | None = None, request_id: str | None = None) -> None:
        """Remove fields if they are present. With the context of an Entry, updates after that read stay."""
        await self._apply_removal({"remove": fields}, context, request_id)


def _map_operation(fields: Mapping[str, Any]) -> Document:
    return {"update": {name: _field_operation(name, change) for name, change in fields.items()}}


def _field_operation(name: str, change: Any) -> Any:
    if name.endswith("_flag") and isinstance(change, bool):
        return "enable" if change else "disable"
    if name.endswith("_set") and isinstance(change, list | tuple | set | frozenset):
        return {"add_all": sorted(change)}
    if name.endswith("_map") and isinstance(change, Mapping):
        return _map_operation(change)
    return change
