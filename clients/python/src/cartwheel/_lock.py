"""The acquisition of a lock. The keys and values are those of the Go client and of `cartwheel lock`."""

import hashlib
import itertools
import math
import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import datetime, timezone
from typing import NamedTuple

from ._bucket import Bucket
from ._entry import PLAIN, Entry
from ._errors import CartwheelError, ConditionError, LockedError, UnavailableError, UnknownOutcomeError
from ._protocol import new_request_id
from ._retry import backoff
from ._transport import Transport, logger

_MIN_TTL = 0.1
# A waiter that has crashed keeps others from a free lock for at most this many seconds.
_RESERVATION_TTL = 5
# The cleanup of a failed acquisition may exceed the deadline by this many seconds.
_CLEANUP_SECONDS = 1


class _Moment(NamedTuple):
    """A time on both clocks. The monotonic clock may stand still while the machine is suspended."""

    monotonic: float
    wall: float


def _open(transport: Transport, path: str) -> Bucket:
    return Bucket(transport, path, PLAIN, {"consistency": "linearizable"})


def _for_cleanup(transport: Transport) -> Transport:
    return replace(transport, deadline=transport.deadline + _CLEANUP_SECONDS)


@contextmanager
def log_failure(action: str) -> Iterator[None]:
    """Run a step whose failure can only delay other clients."""
    try:
        yield
    except CartwheelError as error:
        logger.warning("Could not %s: %s", action, error)


def _text_of(entry: Entry) -> str:
    return entry.siblings[0].data.decode(errors="replace") if entry.exists else ""


async def _delete_own_value(bucket: Bucket, key: str, owner: str) -> bool:
    """Delete a key if its value starts with `owner`, and return whether it did."""
    while True:
        entry = await bucket.fetch(key)
        if not _text_of(entry).startswith(owner):
            return False
        try:
            await bucket.delete(key, if_version=entry.version)
            return True
        except ConditionError:
            continue  # A delayed write of the same owner may have arrived after the read.


class Claim:
    """The writes of one holder of a lock. Only one thread or task at a time may call the methods."""

    def __init__(self, transport: Transport, path: str, key: str, ttl: float) -> None:
        self.key = key
        self.ttl = ttl
        self.owner = f"{new_request_id()} host={socket.gethostname()} pid={os.getpid()}"
        self.token = 0
        self._transport = replace(transport, is_for_lock=True)
        self._path = path
        self._version = 0
        self._sent_at = _Moment(0, 0)  # no later than the first attempt of the write that has created _version
        self._unknown_since: _Moment | None = None  # when the first write with an unknown outcome was sent after that

    @property
    def may_hold(self) -> bool:
        return self._version != 0 or self._unknown_since is not None

    @property
    def renew_at(self) -> float:
        return self._sent_at.monotonic + self.ttl / 3

    @property
    def has_run_out(self) -> bool:
        """Whether the holder must stop. The last tenth of the ttl allows for differences between clocks."""
        age = max(time.monotonic() - self._sent_at.monotonic, time.time() - self._sent_at.wall)
        return age >= self.ttl * 0.9

    async def write(self, deadline: float = math.inf) -> bool:
        """Acquire or renew the lock. Return False if another client has the key, or if the lock has expired.

        After an unknown outcome, the next write has the same condition. It is therefore refused if the earlier write
        was applied, and a read then recognizes the value.
        """
        is_new = self._version == 0
        text = self.owner if is_new else f"{self.owner} renews {self._version}"
        # A renewal that hangs must leave time for an attempt at another node.
        bucket = _open(replace(self._transport.with_timeout_at_most(self.ttl / 4), deadline=deadline), self._path)
        sent_at = _Moment(time.monotonic(), time.time())
        try:
            version = await bucket.put(self.key, text, ttl=self.ttl, if_version=self._version)
        except ConditionError:
            if self._unknown_since is None:
                return False
            entry = await bucket.fetch(self.key)
            if _text_of(entry) != text:
                return False
            version = entry.version
            sent_at = self._unknown_since
        except BaseException as error:
            # The outcome of a cancelled or interrupted write is unknown too.
            if isinstance(error, UnknownOutcomeError) or not isinstance(error, Exception):
                self._unknown_since = self._unknown_since or sent_at
            raise
        if not version:
            raise CartwheelError(f"the lock {self.key!r} has no version; check that no proxy removes response headers")
        if is_new:
            self.token = version
        self._version = version
        self._sent_at = sent_at
        self._unknown_since = None
        return True

    async def release(self, deadline: float) -> bool:
        """Delete the lock if this claim has it, and return whether it did."""
        bucket = _open(replace(self._transport, deadline=deadline), self._path)
        if self._version:
            with suppress(ConditionError):  # A renewal with an unknown outcome may have changed the version.
                return await bucket.delete(self.key, if_version=self._version)
        return await _delete_own_value(bucket, self.key, self.owner)


class _Reservation:
    """A second key, in which the client that has waited longest reserves the next turn. It provides only fairness."""

    def __init__(self, transport: Transport, path: str, claim: Claim) -> None:
        digest = hashlib.sha256(claim.key.encode(errors="surrogateescape")).hexdigest()
        self._transport = replace(transport.with_timeout_at_most(1), retries=1)
        self._path = path
        self._bucket = _open(self._transport, path)
        self._key = f"cartwheel:lock-waiter:{digest[:32]}"
        # An older ticket is a smaller string.
        self._ticket = f"{datetime.now(timezone.utc):%Y-%m-%dT%H:%M:%S.%fZ} {claim.owner}"
        self._has_written = False
        self._refresh_at = 0.0

    async def is_our_turn(self) -> bool:
        ticket = ""
        with log_failure("read the reservation of a lock"):
            ticket = _text_of(await self._bucket.fetch(self._key))
        if ticket != self._ticket:
            self._refresh_at = 0
        return not ticket or ticket >= self._ticket

    async def reserve(self) -> None:
        """Write the ticket. If that replaces an older ticket, its owner restores the older ticket at its next poll."""
        now = time.monotonic()
        if now < self._refresh_at:
            return
        self._has_written = True
        with log_failure("reserve the next turn of a lock"):
            await self._bucket.put(self._key, self._ticket, ttl=_RESERVATION_TTL)
            self._refresh_at = now + _RESERVATION_TTL / 2

    async def withdraw(self) -> None:
        if self._has_written:
            with log_failure("withdraw the reservation of a lock"):
                await _delete_own_value(_open(_for_cleanup(self._transport), self._path), self._key, self._ticket)


async def acquire(transport: Transport, path: str, key: str, ttl: float, wait: float) -> Claim:
    """Return a claim that holds the lock, and has enough time left to renew it in the background."""
    if ttl < _MIN_TTL:
        raise ValueError(f"the ttl of a lock must be at least {_MIN_TTL} seconds, not {ttl}")
    claim = Claim(transport, path, key, ttl)
    try:
        await _poll(transport, claim, _Reservation(transport, path, claim), time.monotonic() + wait)
        is_held = time.monotonic() < claim.renew_at or await claim.write(transport.deadline)
        if not is_held or claim.has_run_out:
            raise UnavailableError(f"acquiring the lock {key!r} took longer than its lease; use a longer ttl")
    except BaseException as error:
        if claim.may_hold:
            with transport.runtime.defer_cancellation(), log_failure("release a lock after its acquisition failed"):
                await claim.release(_for_cleanup(transport).deadline)
        if isinstance(error, UnknownOutcomeError):
            raise UnavailableError(f"the lock {key!r} was not acquired, and may be blocked for one ttl") from error
        raise
    return claim


async def _poll(transport: Transport, claim: Claim, reservation: _Reservation, wait_until: float) -> None:
    runtime = transport.runtime
    try:
        for polls in itertools.count():
            is_our_turn = await reservation.is_our_turn()
            # A write that was abandoned in flight could arrive after the cleanup, and block the lock.
            with runtime.defer_cancellation():
                if is_our_turn and await claim.write(transport.deadline):
                    return
            remaining = wait_until - time.monotonic()
            if remaining <= 0:
                break
            if is_our_turn:
                with runtime.defer_cancellation():
                    await reservation.reserve()
            # All other waiters wait for the waiter whose turn it is, so that waiter polls more often.
            pause = backoff(min(polls, 2) if is_our_turn else polls)
            await transport.sleep(min(pause, remaining))
            if not transport.time_left:
                break
        raise LockedError(f"another client holds the lock {claim.key!r}")
    finally:
        with runtime.defer_cancellation():
            await reservation.withdraw()
