"""Batches of operations on one bucket."""

import time
from binascii import b2a_base64
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from json.encoder import encode_basestring
from typing import Any, Generic

from ._entry import Codec, Entry, V, encode_json, encode_value
from ._errors import BatchError, CartwheelError
from ._protocol import (
    ATTEMPT_HEADER,
    NDJSON,
    Document,
    Duration,
    Lifetime,
    NoReplyError,
    Options,
    Outcome,
    Reply,
    Request,
    check_name,
    check_session_token,
    escape,
    format_ttl,
    new_request_id,
    new_timed_ids,
)
from ._retry import Attempt
from ._transport import Transport, Turn
from ._writes import attribute_fields, check_removal_context, condition_fields, context_for_repeat

# These are the server's limits for one request.
_MAX_LINES = 1000
_MAX_BYTES = 8 << 20
_LINE_END_BYTES = len(',"request_id":""}\n') + 32
# Successful writes share this reply, because their results need nothing else from their lines.
_ACKNOWLEDGED = Reply("", 204)


@dataclass(slots=True)
class _Operation:
    op: str
    key: str
    line: bytes  # a JSON object without its closing brace, so that a session can be added
    outcome: Outcome
    is_v1: bool = True
    has_callers_id: bool = False
    replaces_current: bool = False  # The node reads the context of this write.
    is_conditional: bool = False
    session_tokens: Sequence[str] = ()
    error: CartwheelError | None = None  # why the operation could not be sent


def _new_read(key: str) -> _Operation:
    check_name(key)
    return _Operation("get", key, f'{{"op":"get","key":{encode_basestring(key)}'.encode(), Outcome())


class Batch(Generic[V]):
    """Operations that `execute` sends together. A batch is not atomic, and belongs to one thread or task.

    The methods work like those of Bucket, and return the batch. A `request_id` must be a UUID or 32 hexadecimal digits.
    """

    def __init__(self, transport: Transport, path: str, codec: Codec[V], options: Options, has_type: bool) -> None:
        self._transport = transport
        self._path = path
        self._codec = codec
        self._options = options
        self._has_type = has_type
        self._operations: list[_Operation] = []

    def __len__(self) -> int:
        return len(self._operations)

    def get(self, key: str) -> "Batch[V]":
        """Add a read, whose result is an Entry."""
        self._operations.append(_new_read(key))
        return self

    def put(
        self,
        key: str,
        value: V,
        *,
        ttl: Lifetime | None = None,
        content_type: str | None = None,
        meta: Mapping[str, str] | None = None,
        context: str | None = None,
        if_absent: bool = False,
        if_version: int | None = None,
        request_id: str | None = None,
    ) -> "Batch[V]":
        """Add a put. In a consistent bucket type, a context makes the put a compare-and-set."""
        body, content_type = encode_value(self._codec.to_storable(value), content_type)
        quoted_type = encode_basestring(content_type).encode()
        members = b',"content_type":%b,"base64":"%b"' % (quoted_type, b2a_base64(body, newline=False))

        fields = attribute_fields(ttl, meta)
        if if_absent or if_version is not None:
            fields |= condition_fields(if_version, if_absent)
        return self._add_write("put", key, fields, context, request_id, members)

    def delete(
        self, key: str, *, context: str | None = None, if_version: int | None = None, request_id: str | None = None
    ) -> "Batch[V]":
        """Add a delete, whose result is False if the key had no value."""
        check_removal_context(context)
        return self._add_write("delete", key, condition_fields(if_version), context, request_id)

    def increment(
        self, key: str, amount: int = 1, *, ttl: Lifetime | None = None, request_id: str | None = None
    ) -> "Batch[V]":
        """Add an increment, in a bucket of the type "counters"."""
        return self.apply(key, amount, ttl=ttl, request_id=request_id)

    def apply(
        self, key: str, operation: Any, *, ttl: Lifetime | None = None, request_id: str | None = None
    ) -> "Batch[V]":
        """Add an operation on a data type in the form of the HTTP API, such as {"add": "tea"}."""
        if not self._has_type:
            raise ValueError(
                'a data type needs a bucket with a type such as type="counters", or type="default" for Riak\'s counters'
            )

        fields = {"update": operation}
        if ttl is not None:
            fields["expires"] = format_ttl(ttl)
        return self._add_write("update", key, fields, None, request_id)

    async def execute(self, *, deadline: Duration | None = None) -> list[Any]:
        """Run the operations and empty the batch. Return an Entry for a get, a bool for a delete, and otherwise None.

        The operations on one key run in order. If an operation fails, the others still run, and BatchError is raised.
        If no node responds to a request, the remaining operations fail without being sent.
        """
        transport = self._transport.within(deadline)
        operations = self._operations
        self._operations = []

        try:
            for group in _group_by_distinct_keys(operations):
                await self._send(transport, group)
        except CartwheelError as error:
            for operation in operations:
                if not operation.outcome.has_reply and not operation.outcome.may_have_applied:
                    operation.error = operation.error or error

        results = [self._result_of(operation) for operation in operations]
        if errors := [result for result in results if isinstance(result, CartwheelError)]:
            raise BatchError(f"{len(errors)} of {len(results)} operations failed, first with: {errors[0]}", results)
        return results

    def _add_write(
        self, op: str, key: str, fields: Document, context: str | None, request_id: str | None, members: bytes = b""
    ) -> "Batch[V]":
        """Encode the line at once, so that an invalid argument does not fail after a part of the batch has run."""
        check_name(key)
        line = f'{{"op":"{op}","key":{encode_basestring(key)}'.encode()
        if request_id:
            line += f',"request_id":{encode_basestring(request_id)}'.encode()

        replaces_current = op != "update" and context is None
        if context:
            fields["context"] = context
        if fields:
            line += b"," + encode_json(fields)[1:-1]

        outcome = Outcome(request_id or None, context)
        operation = _Operation(op, key, line + members, outcome, context != "", bool(request_id), replaces_current)
        operation.is_conditional = "if_match" in fields or "if_none_match" in fields
        self._operations.append(operation)
        return self

    def _key_path(self, operation: _Operation) -> str:
        return f"{self._path}/keys/{escape(operation.key)}"

    async def _send(self, transport: Transport, operations: list[_Operation]) -> None:
        """Send operations on distinct keys."""
        if session := transport.session:
            for operation in operations:
                operation.session_tokens = session.get(self._key_path(operation))
                try:
                    tokens = await transport.join_tokens(self._key_path(operation), operation.session_tokens)
                    operation.line += b',"session":' + encode_json(tokens)
                except CartwheelError as error:
                    operation.error = error

        for part in _split([operation for operation in operations if operation.error is None]):
            _identify(part)
            await self._send_part(transport, part, self._options)

            failed = [operation for operation in part if not operation.outcome.succeeded]
            await self._read_contexts_for_repeat(transport, failed)
            if not any(operation.outcome.has_reply for operation in part):
                raise part[0].outcome.latest.to_error()  # Each further request would only wait for its timeouts.

    async def _send_part(self, transport: Transport, part: list[_Operation], options: Options) -> None:
        """Send one request, and retry only the operations that have no final result."""
        pending = part
        turn = Turn(await transport.take_turn())
        try:
            for attempt in transport.attempts():
                await transport.wait_if_refused(attempt, turn)
                await self._attempt(transport, attempt, pending, options)
                pending = [operation for operation in pending if not operation.outcome.is_final]
                if not pending or not transport.time_left:
                    break
        finally:
            turn.end(len(pending) < len(part))

    async def _read_contexts_for_repeat(self, transport: Transport, part: list[_Operation]) -> None:
        writes = [write for write in part if write.outcome.is_unknown and write.replaces_current]
        if not writes or self._options.get("consistency") == "linearizable":
            return

        reads = [_new_read(write.key) for write in writes]
        with suppress(CartwheelError):  # The errors of the writes explain more.
            await self._send_part(transport.for_one_attempt(), reads, {"r": 1, "pr": 0})

        for write, read in zip(writes, reads, strict=True):
            reply = read.outcome.latest
            document = reply.document if isinstance(reply, Reply) and reply.succeeded else None
            write.outcome.context = context_for_repeat(document, write.op == "put")

    async def _attempt(self, transport: Transport, attempt: Attempt, part: list[_Operation], options: Options) -> None:
        is_repeat = any(operation.has_callers_id or operation.outcome.may_have_applied for operation in part)
        headers = {"Content-Type": NDJSON, ATTEMPT_HEADER: str(max(attempt.number, 2) if is_repeat else 1)}
        body = b"}\n".join([*(operation.line for operation in part), b""])
        query = {**options, "inline_json": False}
        if any(operation.is_conditional for operation in part):
            query["consistency"] = "linearizable"  # The node refuses the whole request if a condition is not atomic.
        request = Request("POST", f"{self._path}/batch", query, headers, body, is_v1=part[0].is_v1)

        unanswered = deque(part)
        failure: Reply | NoReplyError
        try:
            with await transport.open(attempt, request) as response:
                if response.status == 200:
                    while unanswered:
                        self._record(transport, attempt, unanswered, response.url, await response.read_line())
                        for line in response.take_received_lines():
                            self._record(transport, attempt, unanswered, response.url, line)
                    await response.read_body()  # The connection can be reused only after the end of the body.
                    return
                failure = await response.read_reply()
            if request.drop_refused_rule(failure):
                await self._attempt(transport, attempt, part, query)
                return
            await transport.wait_if_rate_limited(failure, attempt)
        except NoReplyError as error:
            failure = error

        for operation in unanswered:
            operation.outcome.record(failure)

    def _record(
        self, transport: Transport, attempt: Attempt, unanswered: deque[_Operation], url: str, line: Document
    ) -> None:
        """Record a line of the response as the result of the first unanswered operation."""
        if not unanswered:
            raise NoReplyError(f"{url} returned more results than the batch has operations")
        operation = unanswered[0]
        is_plain_acknowledgement = line.get("status") == 204 and transport.session is None
        reply = _ACKNOWLEDGED if is_plain_acknowledgement else Reply.from_line(url, line)

        if is_plain_acknowledgement or reply.succeeded:
            if line.get("key") != operation.key:
                raise NoReplyError(f"{url} returned the result of another key")
            if transport.session:
                check_session_token(reply)
                transport.session.replace(self._key_path(operation), operation.session_tokens, reply.session_token)
        elif reply.is_overloaded:
            attempt.record_refusal(reply, time.monotonic())

        if warning := line.get("warning"):
            transport.on_warning(warning)
        operation.outcome.record(reply)
        unanswered.popleft()

    def _result_of(self, operation: _Operation) -> Entry[V] | CartwheelError | bool | None:
        if not operation.outcome.succeeded:
            return operation.error or operation.outcome.to_error()

        reply = operation.outcome.result()
        if operation.op == "get":
            return Entry(operation.key, reply.document, self._codec)
        return reply.status != 404 if operation.op == "delete" else None


def _identify(part: list[_Operation]) -> None:
    """Give an id to each write that has none, just before the first attempt.

    One attempt number covers all lines of a request. A caller's id rules out the number 1, which a timed id needs.
    """
    writes = [operation for operation in part if operation.op != "get"]
    unnamed = [write for write in writes if not write.has_callers_id]
    ids = new_timed_ids(len(unnamed)) if len(unnamed) == len(writes) else [new_request_id() for _ in unnamed]

    for write, request_id in zip(unnamed, ids, strict=True):
        write.outcome.request_id = request_id
        write.line += b',"request_id":"%b"' % request_id.encode()


def _group_by_distinct_keys(operations: list[_Operation]) -> list[list[_Operation]]:
    """Put the nth operation on each key into the nth group, so that a retry never follows a later operation."""
    groups: list[list[_Operation]] = []
    seen: dict[str, int] = {}
    for operation in operations:
        number = seen[operation.key] = seen.get(operation.key, -1) + 1
        if number == len(groups):
            groups.append([])
        groups[number].append(operation)
    return groups


def _split(operations: list[_Operation]) -> Iterator[list[_Operation]]:
    """Yield the operations of each request, which have the same path and stay within the server's limits."""
    for is_v1 in (True, False):
        part: list[_Operation] = []
        part_bytes = 0
        for operation in operations:
            if operation.is_v1 != is_v1:
                continue
            line_bytes = len(operation.line) + _LINE_END_BYTES
            if part and (len(part) == _MAX_LINES or part_bytes + line_bytes > _MAX_BYTES):
                yield part
                part = []
                part_bytes = 0
            part.append(operation)
            part_bytes += line_bytes
        if part:
            yield part
