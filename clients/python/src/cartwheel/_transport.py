"""Failover and retries."""

import logging
import math
import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from ._endpoint import Endpoint, Response
from ._protocol import ATTEMPT_HEADER, SESSION_HEADER, NoReplyError, Outcome, Reply, Request
from ._session import TokenStore

logger = logging.getLogger("cartwheel")

# For how many seconds calls prefer the other endpoints after a failure. Trying an unresponsive node costs a whole
# timeout, whereas a 503 usually comes at once.
_COOLDOWN_AFTER_NO_REPLY = 30
_COOLDOWN_AFTER_ERROR = 2
# The client waits a little longer than the node, so that the node's own timeout response can arrive.
_TIMEOUT_MARGIN = 1.2
_MAX_SESSION_TOKENS = 8

# This generator leaves the sequence of the module random alone, and differs between forked processes.
_random = random.SystemRandom()


def backoff(failures: int) -> float:
    """Return a pause of up to one second. Half of it is random, so that clients do not retry together."""
    return min(0.05 * (1 << min(failures, 5)), 1) * _random.uniform(0.5, 1)


@dataclass(frozen=True)
class Transport:
    """The endpoints and settings of a client. Copies with other settings share the connections."""

    endpoints: Sequence[Endpoint]
    token: str | None = field(repr=False)
    timeout: float
    retries: int
    on_warning: Callable[[str], None]
    session: TokenStore | None = None

    def with_timeout_at_most(self, seconds: float) -> "Transport":
        return replace(self, timeout=min(self.timeout, seconds))

    def choose_endpoint(self, tried: Sequence[Endpoint] = ()) -> Endpoint:
        """Choose at random among the least tried endpoints, and prefer those that have not failed recently."""
        now = time.monotonic()
        return min(self.endpoints, key=lambda e: (tried.count(e), max(e.cooldown_until, now), _random.random()))

    def attempts(self) -> Iterator[tuple[int, Endpoint]]:
        """Yield the number and the endpoint of each attempt of a call, with a pause before an endpoint is repeated."""
        tried: list[Endpoint] = []
        for number in range(1, self.retries + 2):
            endpoint = self.choose_endpoint(tried)
            if endpoint in tried:
                time.sleep(backoff(number - 1))
            tried.append(endpoint)
            yield number, endpoint

    @contextmanager
    def open(self, endpoint: Endpoint, request: Request, idle_timeout: float | None = None) -> Iterator[Response]:
        """Make one attempt. With `idle_timeout`, the response may last for any time while data keeps arriving."""
        if self.token:
            request.headers["Authorization"] = f"Bearer {self.token}"
        if idle_timeout is None:
            request.query["timeout"] = math.ceil(self.timeout * 1000)
        if endpoint.cooldown_until:  # Only this call finds out whether the endpoint has recovered.
            endpoint.cooldown_until = time.monotonic() + _COOLDOWN_AFTER_NO_REPLY
        try:
            with endpoint.open(request, idle_timeout or self.timeout * _TIMEOUT_MARGIN) as response:
                endpoint.cooldown_until = time.monotonic() + _COOLDOWN_AFTER_ERROR if response.status >= 500 else 0
                if warning := response.header("X-Cartwheel-Warning"):
                    self.on_warning(warning)
                yield response
        except NoReplyError:
            endpoint.cooldown_until = time.monotonic() + _COOLDOWN_AFTER_NO_REPLY
            raise

    def wait_if_rate_limited(self, reply: Reply, attempt: int) -> None:
        if reply.status == 429 and attempt <= self.retries:
            time.sleep(min(reply.retry_after + backoff(attempt), self.timeout))

    def send(self, request: Request) -> Reply:
        """Send a request with retries, and return its successful reply."""
        outcome = Outcome(request.request_id, request.headers.get("X-Riak-Vclock"))
        for number, endpoint in self.attempts():
            if outcome.may_have_applied:
                request.headers[ATTEMPT_HEADER] = str(number)
            try:
                with self.open(endpoint, request) as response:
                    reply = response.read_reply()
                    if SESSION_HEADER in request.headers:
                        check_session_token(reply)
            except NoReplyError as error:
                outcome.record(error)
                continue
            outcome.record(reply)
            if outcome.is_final:
                break
            self.wait_if_rate_limited(reply, number)
        return outcome.result()

    def send_for_key(self, key_path: str, request: Request) -> Reply:
        """Send a request about one key, as part of the session if there is one."""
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


def check_session_token(reply: Reply) -> None:
    if reply.succeeded and not reply.session_token:
        raise NoReplyError(f"{reply.endpoint} has ignored the session; upgrade that node")
