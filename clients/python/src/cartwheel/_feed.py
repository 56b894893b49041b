"""The change feed of a bucket."""

import threading
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace

from ._endpoint import Response
from ._entry import Codec, Entry, V
from ._errors import CartwheelError, FeedGoneError, RequestError, UnavailableError
from ._protocol import NoReplyError, Outcome, Reply, Request, unescape
from ._retry import Attempt, backoff
from ._socket import StoppedError
from ._transport import Transport, logger

# An idle feed has a cursor every ten seconds.
_IDLE_TIMEOUT = 25
# A blocked feed moves to another node, because its node may be cut off. All nodes may be blocked, and each move
# repeats some events, so the number of seconds before a move doubles until the feed catches up.
_MIN_PATIENCE = 5
_MAX_PATIENCE = 60


@dataclass(frozen=True)
class Cursor:
    """A position in a change feed.

    Attributes:
        position: Store the position after you have handled all earlier events, and pass it to `watch` later.
        caught_up: Whether all changes from before the connection have come. It is true once for each connection.
        waiting: What blocks the feed, if anything does.
    """

    position: str
    caught_up: bool
    waiting: str


class Feed(AsyncIterator[Entry[V] | Cursor]):
    """One iteration over a feed, through any number of connections.

    A cancelled read closes the connection, and a further read continues from the latest cursor.
    """

    def __init__(self, transport: Transport, request: Request, codec: Codec[V]) -> None:
        self._stop = threading.Event()
        self._transport = replace(transport, stop=self._stop)
        self._request = request
        self._codec = codec
        self._follow = request.query["follow"]
        self._has_started = False
        self._has_entries = False
        self._patience = _MIN_PATIENCE
        self._blocked_since: float | None = None
        self._cursor: Cursor | None = None  # the latest event of the connection, if that was a cursor
        self._outcome = Outcome()
        self._attempts = self._transport.attempts()
        self._attempt: Attempt | None = None
        self._response: Response | None = None
        self._in_use = threading.Lock()  # Its holder owns the connection. Nobody waits for this lock.

    async def __anext__(self) -> Entry[V] | Cursor:
        if not self._in_use.acquire(blocking=False):
            if self._stop.is_set():
                raise StopAsyncIteration
            raise ValueError("another thread or task is already reading from this feed")
        try:
            return await self._next_event()
        except StoppedError:
            raise StopAsyncIteration from None
        except BaseException as error:
            self._disconnect(error)
            self._attempts = self._transport.attempts()
            self._attempt = None
            if isinstance(error, Exception):
                self._stop.set()
            raise
        finally:
            self._in_use.release()
            if self._stop.is_set():
                self.close()

    def close(self) -> None:
        """End the iteration. If a read is waiting, that read soon closes the connection and ends its loop."""
        self._stop.set()
        if self._in_use.acquire(blocking=False):
            try:
                self._disconnect()
            finally:
                self._in_use.release()

    async def aclose(self) -> None:
        """Call `close`. This is the name that contextlib.aclosing needs."""
        self.close()

    async def _next_event(self) -> Entry[V] | Cursor:
        while not self._stop.is_set():
            attempt = self._attempt = self._attempt or next(self._attempts)
            try:
                event = await self._read_from(attempt)
            except NoReplyError as error:
                self._disconnect(error)
                await self._handle_failure(attempt, error)
                continue
            if not isinstance(event, Reply):
                return event
            self._disconnect()
            await self._handle_failure(attempt, event)
        raise StoppedError

    def _disconnect(self, error: BaseException | None = None) -> None:
        response, self._response = self._response, None
        self._cursor = self._blocked_since = None
        if response:
            response.close(error)

    async def _handle_failure(self, attempt: Attempt, failure: Reply | NoReplyError) -> None:
        """Raise an exception if the feed cannot continue, and otherwise prepare the next attempt."""
        self._attempt = None
        if isinstance(failure, Reply) and self._request.drop_refused_rule(failure):
            self._attempts = self._transport.attempts()
            return
        if isinstance(failure, Reply) and failure.status == 409:
            raise RequestError(f"the change feed {self._request.path} is off; watch with enable=True", 409)
        self._outcome.record(failure)
        if self._outcome.is_final:
            raise self._outcome.to_error()
        if not self._transport.time_left:
            raise UnavailableError(f"the deadline of the change feed {self._request.path} has passed; {failure}")
        self._check_resumable(str(failure))
        logger.info("The change feed %s was interrupted: %s", self._request.path, str(failure))
        if isinstance(failure, Reply):
            await self._transport.wait_if_rate_limited(failure, attempt)
        if attempt.is_last:
            if not (self._has_started and self._follow):
                raise self._outcome.to_error()
            logger.warning("The change feed %s keeps reconnecting: %s", self._request.path, str(failure))
            await self._transport.sleep(1 + backoff(self._transport.retries))
            self._attempts = self._transport.attempts()

    def _check_resumable(self, cause: str) -> None:
        if self._has_entries and self._request.query["since"] in ("now", "all"):
            # A new start would miss that a key has been deleted since its event.
            raise FeedGoneError(f'the feed broke before its first cursor; watch with since="all": {cause}')

    async def _read_from(self, attempt: Attempt) -> Entry[V] | Cursor | Reply:
        """Return the next event of the attempt, or the node's error."""
        if self._response is None:
            self._check_resumable("a read was cancelled")
            if self._follow:  # If Client.close ended a finite feed, its events would pass for complete.
                self._transport.feeds.add(self)
            await self._transport.wait_if_refused(attempt)
            self._response = await self._transport.open(attempt, self._request, _IDLE_TIMEOUT)
            if self._response.status != 200:
                return await self._response.read_reply()
            self._has_started = True
            self._request.method = "GET"  # A reconnection must not turn on a feed that has been turned off.
        url = self._response.url
        if self._cursor:
            self._check_progress(url, self._cursor)
            self._cursor = None
        line = await self._response.read_line()
        if "error" in line and not ("key" in line and Reply.from_line(url, line).succeeded):
            return Reply.from_line(url, line)
        if "key" in line:
            self._has_entries = True
            return Entry(unescape(line["key"]), line, self._codec)
        if "cursor" not in line:  # A later cursor would skip this line, which might be a change.
            raise CartwheelError(f"a line of the change feed from {url} has neither a key nor a cursor")
        self._cursor = Cursor(line["cursor"], line.get("caught_up", False), line.get("waiting", ""))
        self._request.query["since"] = self._cursor.position
        if self._follow or not attempt.is_last:  # With a cursor, the feed can continue at another node.
            attempt.watch_passively(time.monotonic())
        if self._cursor.caught_up and not self._follow:
            self._stop.set()
        return self._cursor

    def _check_progress(self, url: str, cursor: Cursor) -> None:
        if cursor.caught_up:
            self._patience = _MIN_PATIENCE
        if not cursor.waiting:
            self._blocked_since = None
        elif self._blocked_since is None:
            self._blocked_since = time.monotonic()
        elif time.monotonic() - self._blocked_since >= self._patience:
            self._patience = min(2 * self._patience, _MAX_PATIENCE)
            raise NoReplyError(f"the change feed from {url} is blocked: {cursor.waiting}")
