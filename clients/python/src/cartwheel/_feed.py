"""The change feed of a bucket."""

import time
from collections.abc import Generator
from dataclasses import dataclass

from ._endpoint import Response
from ._entry import Entry, Merge
from ._errors import CartwheelError, FeedGoneError, RequestError
from ._protocol import NoReplyError, Options, Outcome, Reply, Request, unescape
from ._retry import Attempt, backoff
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


class Feed:
    """One iteration over a feed, through any number of connections."""

    def __init__(self, transport: Transport, path: str, query: Options, merge: Merge | None, enable: bool) -> None:
        self._transport = transport
        self._request = Request("POST" if enable else "GET", path, {**query, "values": True, "encoding": "url"})
        self._merge = merge
        self._follow = query["follow"]
        self._has_started = False
        self._has_entries = False
        self._patience = _MIN_PATIENCE

    def events(self) -> Generator[Entry | Cursor, None, None]:
        outcome = Outcome()
        while True:
            for attempt in self._transport.attempts():
                failure = yield from self._read_from(attempt)
                if failure is None:
                    return
                if isinstance(failure, Reply) and failure.status == 409:
                    raise RequestError(f"the change feed {self._request.path} is off; watch with enable=True", 409)
                outcome.record(failure)
                if outcome.is_final:
                    raise outcome.to_error()
                if self._has_entries and self._request.query["since"] in ("now", "all"):
                    # A new start would miss that a key has been deleted since its event.
                    raise FeedGoneError(f'the feed broke before its first cursor; watch with since="all": {failure}')
                logger.info("The change feed %s was interrupted: %s", self._request.path, failure)
                if isinstance(failure, Reply):
                    self._transport.wait_if_rate_limited(failure, attempt)
            if not (self._has_started and self._follow):
                raise outcome.to_error()
            logger.warning("The change feed %s keeps reconnecting: %s", self._request.path, failure)
            time.sleep(1 + backoff(self._transport.retries))

    def _read_from(self, attempt: Attempt) -> Generator[Entry | Cursor, None, Reply | NoReplyError | None]:
        """Yield the events of one connection. Return its failure, or None if the iteration is complete."""
        try:
            with self._transport.open(attempt, self._request, _IDLE_TIMEOUT) as response:
                if response.status != 200:
                    return response.read_reply()
                self._has_started = True
                self._request.method = "GET"  # A reconnection must not turn on a feed that has been turned off.
                return (yield from self._read_lines(response.url, response))
        except NoReplyError as error:
            return error

    def _read_lines(self, url: str, response: Response) -> Generator[Entry | Cursor, None, Reply | None]:
        blocked_since = None
        while True:
            line = response.read_line()
            if "error" in line:
                return Reply.from_line(url, line)
            if "key" in line:
                self._has_entries = True
                yield Entry(unescape(line["key"]), line, self._merge)
                continue
            if "cursor" not in line:  # A later cursor would skip this line, which might be a change.
                raise CartwheelError(f"a line of the change feed from {url} has neither a key nor a cursor")

            cursor = Cursor(line["cursor"], line.get("caught_up", False), line.get("waiting", ""))
            self._request.query["since"] = cursor.position
            yield cursor
            if cursor.caught_up:
                if not self._follow:
                    return None
                self._patience = _MIN_PATIENCE
            if not cursor.waiting:
                blocked_since = None
            elif blocked_since is None:
                blocked_since = time.monotonic()
            elif time.monotonic() - blocked_since >= self._patience:
                self._patience = min(2 * self._patience, _MAX_PATIENCE)
                raise NoReplyError(f"the change feed from {url} is blocked: {cursor.waiting}")
