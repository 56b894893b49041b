"""Sends the attempts of a call with blocking I/O. The rules are in _retry, _health, _latency and _protocol."""

import logging
import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from ._endpoint import Endpoint, Response
from ._prober import Prober
from ._protocol import ATTEMPT_HEADER, SESSION_HEADER, NoReplyError, Outcome, Reply, Request, check_session_token
from ._retry import Attempt, rate_limit_pause
from ._session import TokenStore
from ._socket import Limits

logger = logging.getLogger("cartwheel")

# The client waits a little longer than the node, so that the node's own timeout response can arrive.
_TIMEOUT_MARGIN = 1.2
_MAX_SESSION_TOKENS = 8


@dataclass(frozen=True)
class Transport:
    """The endpoints and settings of a client. Copies with other settings share the connections."""

    endpoints: Sequence[Endpoint]
    prober: Prober
    token: str | None = field(repr=False)
    timeout: float
    retries: int
    on_warning: Callable[[str], None]
    session: TokenStore | None = None

    def with_timeout_at_most(self, seconds: float) -> "Transport":
        return replace(self, timeout=min(self.timeout, seconds))

    def attempts(self) -> Iterator[Attempt]:
        """Yield each attempt of a call, with a pause before an endpoint is repeated."""
        attempt: Attempt | None = Attempt(self.prober.health, self.retries, time.monotonic())
        while attempt:
            if attempt.pause:
                time.sleep(attempt.pause)
            yield attempt
            attempt = attempt.next(time.monotonic())

    @contextmanager
    def open(self, attempt: Attempt, request: Request, idle_timeout: float | None = None) -> Iterator[Response]:
        """Make one attempt. With `idle_timeout`, the response may last for any time while data keeps arriving."""
        if self.token:
            request.headers["Authorization"] = f"Bearer {self.token}"
        if idle_timeout is None:
            request.query["timeout"] = math.ceil(self.timeout * 1000)
        endpoint = self.endpoints[attempt.endpoint.index]
        if attempt.needs_new_connection:
            endpoint.close()
        now = time.monotonic()
        limits = Limits(now + (idle_timeout or self.timeout * _TIMEOUT_MARGIN), attempt, idle_timeout)
        try:
            attempt.start(request, self.timeout, now)
            with endpoint.open(request, limits) as response:
                response.check_sender()
                attempt.record_header(response.status, response.header("X-Cartwheel-Receipt"), time.monotonic())
                if idle_timeout:
                    attempt.stop()  # A quiet feed is no reason for probes.
                if warning := response.header("X-Cartwheel-Warning"):
                    self.on_warning(warning)
                yield response
                if response.reply:
                    attempt.record_reply(response.reply, response.size, time.monotonic())
        except NoReplyError as error:
            attempt.record_failure(error, time.monotonic())
            if attempt.has_lost_connection:
                endpoint.close()
            raise
        finally:
            attempt.stop()

    def wait_if_rate_limited(self, reply: Reply, attempt: Attempt) -> None:
        if pause := rate_limit_pause(reply, attempt, self.timeout):
            time.sleep(pause)

    def send(self, request: Request) -> Reply:
        """Send a request with retries, and return its successful reply."""
        outcome = Outcome(request.request_id, request.headers.get("X-Riak-Vclock"))
        for attempt in self.attempts():
            if outcome.may_have_applied:
                request.headers[ATTEMPT_HEADER] = str(attempt.number)
            try:
                with self.open(attempt, request) as response:
                    reply = response.read_reply()
                    if SESSION_HEADER in request.headers:
                        check_session_token(reply)
            except NoReplyError as error:
                outcome.record(error)
                continue
            outcome.record(reply)
            if outcome.is_final:
                break
            self.wait_if_rate_limited(reply, attempt)
        return outcome.result()

    def send_for_key(self, key_path: str, request: Request) -> Reply:
        """Send a request about one key, as part of the session if there is one."""
        request.bucket_path = key_path.rpartition("/keys/")[0]
        if self.session is None:
            return self.send(request)
        tokens = self.session.get(key_path)
        request.headers[SESSION_HEADER] = self.join_tokens(key_path, tokens)
        reply = self.send(request)
        self.session.replace(key_path, tokens, reply.session_token)
        return reply

    def join_tokens(self, key_path: str, tokens: list[str]) -> str:
        """Return the session header for a key. If there are too many tokens, reads combine some of them first."""
        while len(tokens) > _MAX_SESSION_TOKENS:
            headers = {SESSION_HEADER: ",".join(tokens[:_MAX_SESSION_TOKENS])}
            reply = self.send(Request("GET", key_path, {"format": "json", "r": 1}, headers))
            tokens = [reply.session_token, *tokens[_MAX_SESSION_TOKENS:]]
        return ",".join(tokens) or "new"
