"""Sends the attempts of a call. The rules are in _retry, _health, _latency, _overload and _protocol."""

import logging
import math
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Protocol
from weakref import ref

from ._endpoint import Endpoint, Response
from ._errors import UnavailableError
from ._prober import Prober
from ._protocol import (
    ATTEMPT_HEADER,
    SESSION_HEADER,
    Duration,
    NoReplyError,
    Outcome,
    Reply,
    Request,
    check_session_token,
    to_seconds,
)
from ._replies import check_sender
from ._retry import Attempt, rate_limit_pause
from ._runtime import EndTurn, Runtime
from ._session import TokenStore
from ._socket import STOP_POLL_INTERVAL, Limits, StoppedError

logger = logging.getLogger("cartwheel")

# The client waits a little longer than the node, so that the node's own timeout response can arrive.
_TIMEOUT_MARGIN = 1.2
_MAX_SESSION_TOKENS = 8


class DefaultTimeout(int):
    """Unlike a timeout that the caller has set, the default timeout starts again while a download makes progress."""


DEFAULT_TIMEOUT = DefaultTimeout(10)

# A node lets a large write wait up to 30 seconds for memory, and a retry would go to the end of that queue.
_LARGE_WRITE_BYTES = 1 << 20
_LARGE_WRITE_TIMEOUT = 60


class _Closable(Protocol):
    def close(self) -> None: ...


class _Feeds:
    """Weak references to a client's feeds. A WeakSet cannot be iterated while another thread adds to it."""

    def __init__(self) -> None:
        self._references: set[ref[_Closable]] = set()

    def __reduce__(self) -> tuple[Any, ...]:
        return _Feeds, ()

    def add(self, feed: _Closable) -> None:
        self._references.add(ref(feed, self._references.discard))

    def close(self) -> None:
        for reference in self._references.copy():
            if feed := reference():
                feed.close()


@dataclass(slots=True)
class Turn:
    """A call's place among the requests in flight."""

    release: EndTurn | None  # None while the call has no place

    def end(self, was_served: bool) -> None:
        if release := self.release:
            self.release = None
            release(was_served)


@dataclass(frozen=True)
class Transport:
    """The endpoints and settings of a client. Copies with other settings share the connections."""

    runtime: Runtime
    endpoints: Sequence[Endpoint]
    prober: Prober
    token: str | None = field(repr=False)
    timeout: float
    retries: int
    on_warning: Callable[[str], None]
    session: TokenStore | None = None
    stop: threading.Event | None = None  # ends the waits of one feed
    is_for_lock: bool = False  # The renewal of a lease must not wait behind ordinary requests.
    feeds: _Feeds = field(default_factory=_Feeds)
    deadline: float = math.inf  # when all attempts of the current call must have ended

    async def close(self) -> None:
        self.feeds.close()
        with self.runtime.defer_cancellation():
            await self.prober.close()
            for endpoint in self.endpoints:
                endpoint.close()

    def within(self, deadline: Duration | None) -> "Transport":
        """Return the transport for a call that may take this long from now on."""
        if deadline is None:
            return self
        seconds = to_seconds(deadline)
        if math.isnan(seconds):
            raise ValueError("the deadline must be a duration, not NaN")
        return replace(self, deadline=min(self.deadline, time.monotonic() + seconds))

    @property
    def time_left(self) -> float:
        return math.inf if self.deadline == math.inf else max(self.deadline - time.monotonic(), 0)

    def for_one_attempt(self) -> "Transport":
        return replace(self, retries=0, session=None)

    async def sleep(self, seconds: float) -> None:
        seconds = min(seconds, self.time_left)
        steps = math.ceil(seconds / STOP_POLL_INTERVAL) if self.stop else 1
        for _ in range(steps):
            await self.runtime.sleep(seconds / steps)
            if self.stop and self.stop.is_set():
                raise StoppedError

    def with_timeout_at_most(self, seconds: float) -> "Transport":
        return replace(self, timeout=float(min(self.timeout, seconds)))  # This is no DefaultTimeout.

    def take_turn(self) -> Awaitable[EndTurn]:
        """Call this before `attempts`, so that the wait counts against neither an endpoint nor the timeout."""
        return self.runtime.take_turn(self.is_for_lock, self.timeout * (self.retries + 1), self.deadline)

    def attempts(self) -> Iterator[Attempt]:
        """Yield each attempt of a call."""
        attempt: Attempt | None = Attempt(self.prober.health, self.retries, time.monotonic())
        while attempt:
            yield attempt
            attempt = attempt.next(time.monotonic())

    def _timeout_of(self, request: Request) -> float:
        is_large_write = request.is_put and len(request.body or b"") > _LARGE_WRITE_BYTES
        return _LARGE_WRITE_TIMEOUT if is_large_write and isinstance(self.timeout, DefaultTimeout) else self.timeout

    async def open(self, attempt: Attempt, request: Request, idle_timeout: float | None = None) -> Response:
        """Make one attempt. With `idle_timeout`, the response may last for any time while data keeps arriving."""
        if attempt.pause:
            await self.sleep(attempt.pause)
            attempt.choose_again(time.monotonic())
        time_left = self.time_left
        if not time_left:
            raise NoReplyError("the deadline has passed", sent=False)

        if self.token:
            # The caller's dictionary must not get the token, because error pages show local variables.
            request.headers = {**request.headers, "Authorization": f"Bearer {self.token}"}
        timeout = self._timeout_of(request)
        if idle_timeout is None:
            request.query["timeout"] = math.ceil(min(timeout, time_left) * 1000)
        endpoint = self.endpoints[attempt.endpoint.index]
        if attempt.needs_new_connection:
            endpoint.close()
        now = time.monotonic()
        limits = Limits(now + (idle_timeout or timeout * _TIMEOUT_MARGIN), attempt, idle_timeout, self.stop)
        limits.call_deadline = self.deadline
        if idle_timeout is None and isinstance(self.timeout, DefaultTimeout):
            limits.progress_timeout = timeout * _TIMEOUT_MARGIN
        response = None
        try:
            attempt.start(request, self.timeout, now)
            response = await endpoint.open(request, limits)
            check_sender(response.url, request.path, response.status, response.headers)
            attempt.record_header(response.status, response.headers.get("x-cartwheel-receipt", ""), time.monotonic())
            if idle_timeout:
                attempt.stop()  # A quiet feed is no reason for probes.
            if warning := response.headers.get("x-cartwheel-warning"):
                self.on_warning(warning)
        except BaseException as error:
            if response:
                response.close(error)
            self._finish(attempt, response, error)
            raise
        response.on_close = partial(self._finish, attempt)
        return response

    def _finish(self, attempt: Attempt, response: Response | None, error: BaseException | None) -> None:
        attempt.stop()
        if isinstance(error, NoReplyError) and self.time_left:  # A short deadline says nothing about the node.
            attempt.record_failure(error, time.monotonic())
            if attempt.has_lost_connection:
                self.endpoints[attempt.endpoint.index].close()
        elif response and response.reply:
            attempt.record_reply(response.reply, response.size, time.monotonic())

    async def wait_if_rate_limited(self, reply: Reply, attempt: Attempt) -> None:
        if pause := rate_limit_pause(reply, attempt, self.timeout):
            await self.sleep(pause)

    async def wait_if_refused(self, attempt: Attempt, turn: Turn | None = None) -> None:
        """Pause before an attempt. Other calls use the turn meanwhile, so that a hot key does not hold them up."""
        pause = attempt.refusal_pause(self.timeout)
        if not pause:
            return

        if turn:
            turn.end(False)
        await self.sleep(pause)
        if turn:  # Behind a long queue, the retry could arrive after its request id has been forgotten.
            with suppress(UnavailableError):  # The deadline has passed, so the attempt will not be sent.
                turn.release = await self.runtime.take_turn(self.is_for_lock, math.inf, self.deadline, goes_first=True)

    async def send(self, request: Request) -> Reply:
        """Send a request with retries, and return its successful reply."""
        outcome = None
        turn = Turn(await self.take_turn())
        try:
            outcome = await self._send(request, turn)
        finally:
            turn.end(outcome is not None and outcome.is_final)
        return outcome.result()

    async def _send(self, request: Request, turn: Turn) -> Outcome:
        outcome = Outcome(request.request_id, request.context)
        for attempt in self.attempts():
            await self.wait_if_refused(attempt, turn)
            if outcome.may_have_applied:
                request.headers[ATTEMPT_HEADER] = str(attempt.number)
            try:
                with await self.open(attempt, request) as response:
                    reply = await response.read_reply()
                    if SESSION_HEADER in request.headers:
                        check_session_token(reply)
            except NoReplyError as error:
                outcome.record(error)
                if not self.time_left:
                    break
                if attempt.has_lost_connection:
                    request.drop_shortcut()
                continue
            if request.drop_refused_rule(reply):
                return await self._send(request, turn)
            if request.is_shortcut and not reply.document:
                request.drop_shortcut()
                if not reply.is_transient:
                    return await self._send(request, turn)
            outcome.record(reply)
            if outcome.is_final:
                break
            await self.wait_if_rate_limited(reply, attempt)
        return outcome

    async def send_for_key(self, key_path: str, request: Request) -> Reply:
        """Send a request about one key, as part of the session if there is one."""
        request.bucket_path = key_path.rpartition("/keys/")[0]
        if self.session is None:
            return await self.send(request)
        tokens = self.session.get(key_path)
        request.headers[SESSION_HEADER] = await self.join_tokens(key_path, tokens)
        reply = await self.send(request)
        self.session.replace(key_path, tokens, reply.session_token)
        return reply

    async def join_tokens(self, key_path: str, tokens: Sequence[str]) -> str:
        """Return the session header for a key. If there are too many tokens, reads combine some of them first."""
        while len(tokens) > _MAX_SESSION_TOKENS:
            headers = {SESSION_HEADER: ",".join(tokens[:_MAX_SESSION_TOKENS])}
            reply = await self.send(Request("GET", key_path, {"format": "json", "r": 1}, headers))
            tokens = [reply.session_token, *tokens[_MAX_SESSION_TOKENS:]]
        return ",".join(tokens) or "new"
