"""The exceptions of the client.

Every argument after the message has a default, so that an exception can be unpickled in another process.
"""

from collections.abc import Mapping, Sequence
from typing import Any


class CartwheelError(Exception):
    """The base class of the client's exceptions. An invalid argument raises TypeError or ValueError instead."""


class UnavailableError(CartwheelError):
    """No node could serve the call, and the call has changed nothing. Try again later.

    `status` is the HTTP status of the last response, or 0 if no node has responded. `code` names the cause in that
    response, such as "overloaded", and may be empty. `refused` means that the node did not even start the request.
    """

    def __init__(self, message: str, status: int = 0, code: str = "", refused: bool = False) -> None:
        super().__init__(message)
        self.refused = refused
        self.status = status
        self.code = code


class UnknownOutcomeError(CartwheelError):
    """A write may have been applied, or may still be applied.

    Repeat the same write with `request_id`, and with `context` unless that is None. If `forgotten` is true, the key no
    longer remembers that id, so read the key and decide instead.
    """

    def __init__(self, message: str, request_id: str = "", forgotten: bool = False, context: str | None = None) -> None:
        super().__init__(message)
        self.request_id = request_id
        self.forgotten = forgotten
        self.context = context


class ConditionError(CartwheelError):
    """The condition of a write was false, so nothing was written. `version` is the key's current version."""

    def __init__(self, message: str, version: int = 0) -> None:
        super().__init__(message)
        self.version = version


class RequestError(CartwheelError):
    """The request was rejected with the HTTP status `status`. Repeating the request will not help.

    `code` names the cause, such as "unknown_type". It is empty if the response comes from a proxy.
    """

    def __init__(self, message: str, status: int = 0, code: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.code = code


class AuthError(CartwheelError):
    """The token or a certificate was rejected, or the token lacks a permission."""


class SiblingsError(CartwheelError):
    """A key has concurrent values, and the bucket was opened without a merge function."""


class BatchError(CartwheelError):
    """Some operations of a batch have failed. `results` has the result or the exception of every operation."""

    def __init__(self, message: str, results: Sequence[Any] = ()) -> None:
        super().__init__(message)
        self.results = list(results)


class PartialResultError(CartwheelError):
    """The results of a list, a count or a query with `partial=True` were incomplete.

    `gaps` has the reason for each affected partition. If a count was incomplete, `count` is its result.
    """

    def __init__(self, message: str, gaps: Mapping[int, str] | None = None, count: int | None = None) -> None:
        super().__init__(message)
        self.gaps = dict(gaps or {})
        self.count = count


class FeedGoneError(CartwheelError):
    """Changes after the cursor may be missing. Discard your copy of the bucket, and watch again with since="all"."""


class LockedError(CartwheelError):
    """Another client holds the lock, or has waited longer and is about to acquire the lock."""


class LeaseLostError(CartwheelError):
    """The lease ended before it was released, so another client may have held the lock at the same time."""
