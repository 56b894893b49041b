"""The rules for the attempts of a call: where each one goes, and how long it waits. Nothing here does I/O."""

import math

from ._health import EndpointState, Health, Kind, randomness
from ._latency import MAX_MEASURED_BYTES
from ._overload import MIN_RETRY_AFTER, Refusals
from ._protocol import ATTEMPT_HEADER, NoReplyError, Reply, Request

# An endpoint is probed if it responds to nothing for this many seconds, plus the time to send the request.
_PROBE_AFTER = 0.5
_SEND_TIME_PER_KIB = 0.001
# After this time, a node can tell that it was paused or cut off, and looks for a retry before it applies a write.
_MIN_FAILOVER_WAIT = 2
# How often a waiting attempt looks for the result of a probe.
_POLL_INTERVAL = 0.05
_COOLDOWN_AFTER_ERROR = 2


def backoff(failures: int) -> float:
    """Return a pause of up to one second. Half of it is random, so that clients do not retry together."""
    return min(0.05 * (1 << min(failures, 5)), 1) * randomness.uniform(0.5, 1)


def rate_limit_pause(reply: Reply, attempt: "Attempt", timeout: float) -> float:
    if reply.status != 429 or attempt.is_last:
        return 0
    return min(reply.retry_after + backoff(attempt.number), timeout)


def _kind_of(request: Request) -> Kind | None:
    """Return None for a request that is slow by nature."""
    if not request.bucket_path or len(request.body or b"") > MAX_MEASURED_BYTES:
        return None
    return request.bucket_path.rpartition("/buckets/")[0], request.request_id is not None


def _allows_speculation(request: Request, health: Health) -> bool:
    """A write must have the same effect whenever it is executed, and must have no condition that a retry could fail."""
    return request.request_id is None or (
        request.is_put
        and request.context is not None
        and request.headers.get(ATTEMPT_HEADER) == "1"
        and request.headers.keys().isdisjoint(("If-Match", "If-None-Match"))
        and "local_quorum" not in request.query.values()
        and request.bucket_path in health.speculative_buckets
    )


class Attempt:
    """One request to one endpoint.

    The caller waits for `refusal_pause` and `pause`, and calls `start`. While it waits for the network, it calls
    `check` at `check_at`. It records the result, and always calls `stop`. `next` then returns the following attempt.
    """

    def __init__(self, health: Health, retries: int, now: float, previous: "Attempt | None" = None) -> None:
        tried = previous._tried if previous else []
        replacement = previous._replacement if previous else None
        if replacement:
            tried = []  # A later retry may return to the endpoint that was only late.
        refusals = previous._refusals if previous else None
        self.endpoint: EndpointState = replacement or health.choose(tried, now, avoid_busy=refusals is not None)
        self.number: int = previous.number + 1 if previous else 1
        follows_refusal = previous is not None and previous._was_refused
        self.pause: float = backoff(len(tried)) if self.endpoint in tried and not follows_refusal else 0
        self.is_last = retries == 0
        # If one connection was lost, the idle connections may be dead too.
        self.needs_new_connection: bool = previous is not None and previous.has_lost_connection
        self.has_lost_connection: bool = False
        self.check_at = math.inf
        self._health = health
        self._retries = retries
        self._refusals: Refusals | None = refusals
        self._was_refused: bool = False
        self._is_busy = self.endpoint.busy_until > now
        self._tried: list[EndpointState] = [*tried, self.endpoint]
        self._abandoned = previous if replacement else None
        self._replacement: EndpointState | None = None
        self._kind: Kind | None = None
        self._late_after = math.inf
        self._awaits_late = False
        self._is_passive = False
        self._has_response: bool = False
        self._follows_response: bool = previous is not None and (previous._has_response or previous._follows_response)

    @property
    def can_fail_over(self) -> bool:
        """Whether the attempt ends if its endpoint is unresponsive."""
        has_untried_endpoint = not self.is_last and len(self._tried) < len(self._health.endpoints)
        has_alternative = not self.is_last or self._follows_response
        return has_untried_endpoint or (has_alternative and self._health.another_responds(self.endpoint))

    def choose_again(self, now: float) -> None:
        """Call this after `pause`, during which a skipped endpoint may have responded to its probe."""
        if any(other.responds and other not in self._tried for other in self._health.endpoints):
            self.endpoint = self._tried[-1] = self._health.choose(self._tried[:-1], now)

    def watch_passively(self, now: float) -> None:
        """Let an open feed leave its endpoint when other calls find that endpoint unresponsive."""
        self._is_passive = True
        self.check_at = now + _PROBE_AFTER

    def next(self, now: float) -> "Attempt | None":
        """A speculative retry does not count against the retries."""
        if self.is_last:
            return None
        return Attempt(self._health, self._retries if self._replacement else self._retries - 1, now, self)

    def refusal_pause(self, timeout: float) -> float:
        """The cause of a refusal may be one key, so only a call that has itself been refused waits."""
        return self._refusals.pause(self._is_busy, timeout, randomness.random()) if self._refusals else 0

    def start(self, request: Request, timeout: float, now: float) -> None:
        self._request = request
        self.sent_at = self._waiting_since = now
        if len(self._health.endpoints) == 1:
            return
        self.endpoint.outstanding.add(self)
        self._kind = _kind_of(request)
        self._late_after = self._health.late_after(self._kind)
        # A speculative retry starts from the beginning, so it must not come near the timeout.
        self._awaits_late = self._late_after < min(_PROBE_AFTER, timeout / 4)
        send_time = (len(request.body or b"") >> 10) * _SEND_TIME_PER_KIB
        self.check_at = now + (self._late_after if self._awaits_late else _PROBE_AFTER + send_time)

    def check(self, now: float) -> str:
        """Return the reason to abandon the attempt, or an empty string to keep waiting."""
        endpoint = self.endpoint
        if self._is_passive:
            self.check_at = now + _PROBE_AFTER
            return "the node has stopped responding" if self._health.is_skipped(endpoint) else ""
        if self._awaits_late:
            self._stop_awaiting_late()
            self._become_late(now)
            return "the response is late" if self._replacement else ""
        has_waited = now - self.sent_at >= _MIN_FAILOVER_WAIT
        if self.can_fail_over and has_waited and endpoint.unresponsive_at > max(self.sent_at, endpoint.last_response):
            return "the node has stopped responding"
        if now >= self._waiting_since + _PROBE_AFTER:
            if endpoint.last_response <= self._waiting_since:
                self._health.probe(endpoint, now)
            self._waiting_since = now
        self.check_at = now + _POLL_INTERVAL
        return ""

    def record_header(self, status: int, receipt: str, now: float) -> None:
        if self._awaits_late:
            self._stop_awaiting_late()
        self._has_response = True
        self.endpoint.record_response(self.sent_at, now)
        if self._kind and status < 400:
            self._health.record_receipt(self._request.bucket_path, receipt)

    def record_reply(self, reply: Reply, size: int, now: float) -> None:
        if reply.status in (502, 504) or reply.is_not_ready:
            self.endpoint.suspect(now)
        elif reply.is_overloaded:
            self.record_refusal(reply, now)
        elif reply.status >= 500:
            self.endpoint.suspect(now, _COOLDOWN_AFTER_ERROR)
        if self._kind is None or reply.status >= 429 or size > MAX_MEASURED_BYTES:
            return
        self._health.record_latency(self._kind, self.endpoint, self.sent_at, now)
        # If a speculative retry is late too, the cause is the call and not the first endpoint.
        if (first := self._abandoned) and now - self.sent_at < first._late_after:
            self._health.record_latency(self._kind, first.endpoint, first.sent_at, now)

    def record_refusal(self, reply: Reply, now: float) -> None:
        """The refused lines of one batch count as one refusal."""
        retry_after = max(reply.retry_after, MIN_RETRY_AFTER)
        self.endpoint.busy_until = now + retry_after

        if not self._was_refused:
            self._was_refused = True
            earlier = self._refusals.count if self._refusals else 0
            self._refusals = Refusals(earlier + 1, retry_after)

    def record_failure(self, error: NoReplyError, now: float) -> None:
        if not self._replacement:
            self.has_lost_connection = error.sent
            self.endpoint.record_lost_request(error.sent)
            self.endpoint.suspect(now)

    def stop(self) -> None:
        self.check_at = math.inf
        self.endpoint.outstanding.discard(self)
        self.endpoint.late.discard(self)

    def _stop_awaiting_late(self) -> None:
        self._awaits_late = False
        self.check_at = self.sent_at + _PROBE_AFTER

    def _become_late(self, now: float) -> None:
        """If the budget allows, probe a silent endpoint, and choose the endpoint for a speculative retry."""
        health = self._health
        self.endpoint.late.add(self)
        replacement = None
        if self.number == 1 and self.can_fail_over and _allows_speculation(self._request, health):
            replacement = health.choose_healthy([other for other in health.endpoints if not other.late])
        is_silent = self.endpoint.last_response <= self.sent_at
        needs_probe = is_silent and self.endpoint.probe_start is None
        if (replacement or needs_probe) and health.budget.spend(use_reserve=is_silent):
            self._replacement = replacement
            if needs_probe:
                health.probe(self.endpoint, now)
