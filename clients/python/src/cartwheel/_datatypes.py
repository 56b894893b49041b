"""Counters, sets and maps, whose concurrent updates the cluster merges."""

from collections.abc import Mapping
from typing import Any, TypeVar

from ._bucket import Bucket
from ._entry import PLAIN, encode_json
from ._errors import AuthError, RequestError
from ._protocol import (
    ATTEMPT_HEADER,
    READ_OPTIONS,
    READ_WRITE_OPTIONS,
    Document,
    Duration,
    Lifetime,
    Option,
    Options,
    Request,
    escape,
    format_ttl,
    options_before_removal,
    select_options,
)
from ._transport import Transport
from ._writes import check_removal_context, to_request

_Value = TypeVar("_Value")
_READ_OPTIONS = READ_OPTIONS - {"resolve"}


class _DataType:
    _route = "datatypes"

    def __init__(self, transport: Transport, path: str, key: str, ttl: Lifetime | None, options: Options) -> None:
        self._transport = transport
        self._bucket = Bucket(transport, path, PLAIN, options)
        self._key = key
        self._path = f"{path}/{self._route}/{escape(key)}"
        self._key_path = f"{path}/keys/{escape(key)}"
        self._expires = format_ttl(ttl)
        self._options = options

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._path}>"

    async def delete(
        self, *, context: str | None = None, request_id: str | None = None, deadline: Duration | None = None
    ) -> bool:
        """Delete the whole value, and return False if there was none. A concurrent update survives."""
        return await self._bucket.delete(self._key, context=context, request_id=request_id, deadline=deadline)

    async def _read(self, transport: Transport, options: Options) -> Document:
        query = select_options(_READ_OPTIONS, options, {})
        return (await transport.send_for_key(self._key_path, Request("GET", self._path, query))).document

    def _value_of(self, document: Document, expected: type[_Value]) -> _Value:
        value = document.get("value", expected())
        if not isinstance(value, expected):
            raise TypeError(f"{self!r} has the data type {document['type']}; check the argument type")
        return value

    async def _read_value(self, expected: type[_Value], deadline: Duration | None) -> _Value:
        return self._value_of(await self._read(self._transport.within(deadline), self._options), expected)

    async def _apply(
        self,
        transport: Transport,
        operation: Any,
        ttl: Lifetime | None,
        request_id: str | None,
        context: str | None = None,
        **parameters: Option,
    ) -> Any:
        fields = {"content_type": "application/json"}
        if expires := format_ttl(ttl) or self._expires:
            fields["expires"] = expires

        request = to_request("POST", self._path, fields, context)
        request.body = encode_json(operation)
        request.query = select_options(READ_WRITE_OPTIONS, self._options, {}) | parameters
        # The attempt number 2 makes the node look for the caller's id on other replicas. A new id resets it to 1.
        request.headers[ATTEMPT_HEADER] = "2"
        request.identify(request_id)
        return (await transport.send_for_key(self._key_path, request)).document.get("value")

    async def _apply_removal(
        self,
        transport: Transport,
        operation: Document,
        ttl: Lifetime | None,
        request_id: str | None,
        context: str | None,
    ) -> None:
        """Always send a context, so that a retry cannot undo later updates, and a missing element is no error."""
        check_removal_context(context)
        if context is None:
            document = await self._read(transport, options_before_removal(self._options))
            if "value" not in document:
                return
            context = document["context"]
        await self._apply(transport, operation, ttl, request_id, context, returnbody=False)


class Counter(_DataType):
    """A counter, as returned by `Client.counter`. The `ttl` of an update overrides that of the counter."""

    _total_parameter = "returnbody"
    _riak_bucket_path: str | None = None  # set if the caller has named no bucket type

    async def get(self, *, deadline: Duration | None = None) -> int:
        """Return the total, which is 0 for a missing key."""
        transport = self._transport.within(deadline)
        document = await self._read(transport, self._options)
        if "value" not in document and await self._finds_riak_counter(transport):
            raise RequestError(
                f'the bucket type "counters" has no counter {self._key!r}, but the type "default" has a Riak counter '
                'with that key; pass type="default" to use it, or type="counters" to ignore it',
                409,
                "wrong_data_type",
            )
        return self._value_of(document, int)

    async def increment(
        self,
        amount: int = 1,
        *,
        ttl: Lifetime | None = None,
        request_id: str | None = None,
        deadline: Duration | None = None,
    ) -> int | None:
        """Add an amount, which may be negative, and return the new total.

        The result is None if the increment was applied but the node cannot report the total. That happens if the
        counter has expired or been deleted since, or if the session's earlier writes are unreachable.
        """
        transport = self._transport.within(deadline)
        total: int | None = await self._apply(transport, amount, ttl, request_id, None, **{self._total_parameter: True})
        return total

    async def _finds_riak_counter(self, transport: Transport) -> bool:
        if self._riak_bucket_path is None:
            return False

        query = select_options(_READ_OPTIONS, self._options, {})
        request = Request("GET", f"{self._riak_bucket_path}/counters/{escape(self._key)}", query)
        try:
            return "value" in (await transport.send(request)).document
        except (RequestError, AuthError):  # The key has a plain value, or the token may not read it.
            return False


class RiakCounter(Counter):
    """A counter of Riak 1.4, which is stored among the plain values of the bucket type "default"."""

    _route = "counters"
    _total_parameter = "returnvalue"


class Set(_DataType):
    """A set of strings, as returned by `Client.set`. An add wins over a concurrent remove.

    The `ttl` of an update overrides that of the set.
    """

    async def get(self, *, deadline: Duration | None = None) -> set[str]:
        """Return the elements. A missing key has none."""
        return set(await self._read_value(list, deadline))

    async def add(
        self,
        *elements: str,
        ttl: Lifetime | None = None,
        request_id: str | None = None,
        deadline: Duration | None = None,
    ) -> None:
        """Add elements."""
        await self._apply(self._transport.within(deadline), {"add_all": elements}, ttl, request_id, returnbody=False)

    async def remove(
        self,
        *elements: str,
        ttl: Lifetime | None = None,
        context: str | None = None,
        request_id: str | None = None,
        deadline: Duration | None = None,
    ) -> None:
        """Remove elements if they are present. With the context of an Entry, adds after that read stay."""
        await self._apply_removal(self._transport.within(deadline), {"remove_all": elements}, ttl, request_id, context)


class Map(_DataType):
    """A map, as returned by `Client.map`. The name of each field ends with the field's kind.

    The `ttl` of an update overrides that of the map.
    """

    async def get(self, *, deadline: Duration | None = None) -> dict[str, Any]:
        """Return the fields. A missing key has none."""
        return await self._read_value(dict, deadline)

    async def update(
        self,
        fields: Mapping[str, Any],
        *,
        ttl: Lifetime | None = None,
        request_id: str | None = None,
        deadline: Duration | None = None,
    ) -> None:
        """Change several fields at once.

        A "_register" takes a string, a "_flag" a bool, and a "_counter" the amount to add. A "_set" takes a list of
        elements to add, or an operation such as {"remove": "tea"}. A "_map" takes the changes of its own fields.
        """
        await self._apply(self._transport.within(deadline), _map_operation(fields), ttl, request_id, returnbody=False)

    async def remove(
        self,
        *fields: str,
        ttl: Lifetime | None = None,
        context: str | None = None,
        request_id: str | None = None,
        deadline: Duration | None = None,
    ) -> None:
        """Remove fields if they are present. With the context of an Entry, updates after that read stay."""
        await self._apply_removal(self._transport.within(deadline), {"remove": fields}, ttl, request_id, context)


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
