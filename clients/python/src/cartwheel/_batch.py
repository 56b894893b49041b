"""Batches of operations on one bucket."""

import base64
import copy
import time
from collections import Counter, defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from ._entry import Entry, Merge, context_to_overwrite, encode_json, encode_value
from ._errors import BatchError, CartwheelError
from ._protocol import (
    ATTEMPT_HEADER,
    CONTEXT_READS,
    MAX_PUT_ROUNDS,
    NDJSON,
    Document,
    Lifetime,
    NoReplyError,
    Options,
    Outcome,
    Reply,
    Request,
    allows_weaker_read,
    check_session_token,
    escape,
    format_ttl,
    is_sibling_limit,
    new_request_id,
)
from ._retry import Attempt, backoff
from ._transport import Transport, Turn

# These are the server's limits for one request.
_MAX_LINES = 1000
_MAX_BYTES = 8 << 20


@dataclass
class _Operation:
    key_path: str
    fields: Document
    outcome: Outcome
    needs_context: bool = False
    has_callers_id: bool = False
    session_tokens: list[str] = field(default_factory=list)
    error: CartwheelError | None = None  # why the operation could not be sent

    def encode(self) -> bytes:
        return encode_json(self.fields) + b"\n"

    def result(self) -> Reply:
        if self.error is not None:
            raise self.error
        return self.outcome.result()


class Batch:
    """Operations that `execute` sends together. A batch is not atomic, and belongs to one thread or task.

    The methods work like those of Bucket, and return the batch. A `request_id` must be a UUID or 32 hexadecimal digits.
    """

    def __init__(self, transport: Transport, path: str, merge: Merge | None, options: Options) -> None:
        self._transport = transport
        self._path = path
        self._merge = merge
        self._options = options
        self._operations: list[_Operation] = []

    def __len__(self) -> int:
        return len(self._operations)

    def get(self, key: str) -> "Batch":
        """Add a read, whose result is an Entry."""
        self._operations.append(self._new_read(key))
        return self

    def put(
        self,
        key: str,
        value: Any,
        *,
        ttl: Lifetime | None = None,
        content_type: str | None = None,
        context: str | None = None,
        request_id: str | None = None,
    ) -> "Batch":
        """Add a put. In a consistent bucket type, a context makes the put a compare-and-set."""
        body, default_type = encode_value(value, self._path, self._transport.warn_once)
        fields = {"op": "put", "base64": base64.b64encode(body).decode(), "content_type": content_type or default_type}
        operation = self._add_write(key, fields, request_id, context, ttl)
        operation.needs_context = context is None
        return self

    def delete(self, key: str, *, context: str = "", request_id: str | None = None) -> "Batch":
        """Add a delete."""
        self._add_write(key, {"op": "delete"}, request_id, context)
        return self

    def increment(
        self, key: str, amount: int = 1, *, ttl: Lifetime | None = None, request_id: str | None = None
    ) -> "Batch":
        """Add an increment, in a bucket of the type "counters"."""
        return self.apply(key, amount, ttl=ttl, request_id=request_id)

    def apply(self, key: str, operation: Any, *, ttl: Lifetime | None = None, request_id: str | None = None) -> "Batch":
        """Add an operation on a data type in the form of the HTTP API, such as {"add": "tea"}."""
        self._add_write(key, {"op": "update", "update": copy.deepcopy(operation)}, request_id, ttl=ttl)
        return self

    async def execute(self) -> list[Any]:
        """Run the operations and empty the batch. Return an Entry for each get, and None for each write.

        The operations on one key run in order. If an operation fails, the others still run, and BatchError is raised.
        If no node responds to a request, the remaining operations fail without being sent.
        """
        operations = self._operations
        self._operations = []
        try:
            for group in _group_by_distinct_keys(operations):
                await self._run_group(group)
        except CartwheelError as error:
            for operation in operations:
                if not operation.outcome.has_reply and not operation.outcome.may_have_applied:
                    operation.error = operation.error or error
        results = [self._result_of(operation) for operation in operations]
        if errors := [result for result in results if isinstance(result, CartwheelError)]:
            raise BatchError(f"{len(errors)} of {len(results)} operations failed, first with: {errors[0]}", results)
        return results

    def _new_operation(self, key: str, fields: Document) -> _Operation:
        key_path = f"{self._path}/keys/{escape(key)}"
        operation = _Operation(key_path, {**fields, "key": key}, Outcome(fields.get("request_id")))
        operation.encode()  # An invalid argument must fail now, and not after a part of the batch has run.
        return operation

    def _new_read(self, key: str) -> _Operation:
        return self._new_operation(key, {"op": "get"})

    def _add_write(
        self, key: str, fields: Document, request_id: str | None, context: str | None = "", ttl: Lifetime | None = None
    ) -> _Operation:
        fields["request_id"] = request_id or new_request_id()
        if context:
            fields["context"] = context
        if ttl is not None:
            fields["expires"] = format_ttl(ttl)
        operation = self._new_operation(key, fields)
        if fields["op"] != "update":
            operation.outcome.context = context or ""
        operation.has_callers_id = bool(request_id)
        self._operations.append(operation)
        return operation

    async def _run_group(self, group: list[_Operation]) -> None:
        for rounds in range(1, MAX_PUT_ROUNDS + 1):
            puts = [operation for operation in group if operation.needs_context]
            await self._read_contexts(puts)
            await self._send(group, self._options)
            group = [put for put in puts if is_sibling_limit(self._result_of(put))]
            if not group or rounds == MAX_PUT_ROUNDS:
                return
            for put in group:
                put.outcome = Outcome(put.outcome.request_id, put.outcome.context)
            await self._transport.sleep(backoff(rounds - 1))

    async def _read_contexts(self, puts: list[_Operation]) -> None:
        for quorums in CONTEXT_READS:
            reads = [self._new_read(put.fields["key"]) for put in puts]
            await self._send(reads, {**self._options, **quorums})
            unread = []
            for put, read in zip(puts, reads, strict=True):
                try:
                    if context := context_to_overwrite(read.result().document):
                        put.fields["context"] = context
                        put.outcome.context = context
                except CartwheelError as error:
                    if allows_weaker_read(error):
                        unread.append(put)
                    else:
                        put.error = error
            puts = unread

    async def _send(self, operations: list[_Operation], options: Options) -> None:
        """Send operations on distinct keys, and retry only those that have no final result."""
        if session := self._transport.session:
            for operation in operations:
                tokens = session.get(operation.key_path)
                operation.session_tokens = tokens
                try:
                    operation.fields["session"] = await self._transport.join_tokens(operation.key_path, tokens)
                except CartwheelError as error:
                    operation.error = error
        for part in _split_by_size([operation for operation in operations if operation.error is None]):
            pending = part
            turn = Turn(await self._transport.take_turn())
            try:
                for attempt in self._transport.attempts():
                    await self._transport.wait_if_refused(attempt, turn)
                    await self._attempt(attempt, pending, options)
                    pending = [operation for operation in pending if not operation.outcome.is_final]
                    if not pending:
                        break
            finally:
                turn.end(len(pending) < len(part))
            if not any(operation.outcome.has_reply for operation in part):
                raise part[0].outcome.latest.to_error()  # Each further request would only wait for its timeouts.

    async def _attempt(self, attempt: Attempt, operations: list[_Operation], options: Options) -> None:
        is_repeat = any(operation.has_callers_id or operation.outcome.may_have_applied for operation in operations)
        headers = {"Content-Type": NDJSON, ATTEMPT_HEADER: str(max(attempt.number, 2) if is_repeat else 1)}
        body = b"".join(operation.encode() for operation in operations)
        request = Request("POST", f"{self._path}/batch", dict(options), headers, body)
        unanswered = deque(operations)
        failure: Reply | NoReplyError
        try:
            with await self._transport.open(attempt, request) as response:
                if response.status == 200:
                    while unanswered:
                        reply = Reply.from_line(response.url, await response.read_line())
                        if reply.is_overloaded:
                            attempt.record_refusal(reply, time.monotonic())
                        self._record(unanswered[0], reply)
                        unanswered.popleft()
                    await response.read_body()  # The connection can be reused only after the end of the body.
                    return
                failure = await response.read_reply()
            await self._transport.wait_if_rate_limited(failure, attempt)
        except NoReplyError as error:
            failure = error
        for operation in unanswered:
            operation.outcome.record(failure)

    def _record(self, operation: _Operation, reply: Reply) -> None:
        if reply.succeeded and reply.document.get("key") != operation.fields["key"]:
            raise NoReplyError(f"{reply.endpoint} returned the result of another key")
        if reply.succeeded and self._transport.session:
            check_session_token(reply)
            self._transport.session.replace(operation.key_path, operation.session_tokens, reply.session_token)
        if warning := reply.document.get("warning"):
            self._transport.on_warning(warning)
        operation.outcome.record(reply)

    def _result_of(self, operation: _Operation) -> Entry | CartwheelError | None:
        try:
            reply = operation.result()
        except CartwheelError as error:
            return error
        return Entry(operation.fields["key"], reply.document, self._merge) if operation.fields["op"] == "get" else None


def _group_by_distinct_keys(operations: list[_Operation]) -> list[list[_Operation]]:
    """Put the nth operation on each key into the nth group, so that a retry never follows a later operation."""
    groups: defaultdict[int, list[_Operation]] = defaultdict(list)
    seen: Counter[str] = Counter()
    for operation in operations:
        groups[seen[operation.key_path]].append(operation)
        seen[operation.key_path] += 1
    return list(groups.values())


def _split_by_size(operations: list[_Operation]) -> Iterator[list[_Operation]]:
    part: list[_Operation] = []
    part_bytes = 0
    for operation in operations:
        line_bytes = len(operation.encode())
        if part and (len(part) == _MAX_LINES or part_bytes + line_bytes > _MAX_BYTES):
            yield part
            part = []
            part_bytes = 0
        part.append(operation)
        part_bytes += line_bytes
    if part:
        yield part
