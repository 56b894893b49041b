"""The rules for late requests and for the budget of extra requests. Nothing in this module does I/O.

The Go and JavaScript clients have the same rules, which docs/develop/clients.md#failover describes.
Times are in seconds.
"""

import math
from collections import deque
from dataclasses import dataclass, field

# A larger request or response is slow by nature.
MAX_MEASURED_BYTES = 64 << 10

_WINDOW_SAMPLES = 128
_SAMPLES_PER_UPDATE = 8
_MIN_LATE_AFTER = 0.005
# A late request adds this weight to the score of its endpoint, and a timely request subtracts 1.
_STRIKE_WEIGHT = 4
_SLOW_SCORE = 3 * _STRIKE_WEIGHT
# The budget is counted in measured responses. One speculation pays for a probe and a speculative retry.
_SPECULATION_COST = 100
_INITIAL_BUDGET = 20 * _SPECULATION_COST
_MAX_BUDGET = 32 * _SPECULATION_COST
_BUDGET_RESERVE = 10 * _SPECULATION_COST


@dataclass
class _Window:
    samples: deque[float] = field(default_factory=lambda: deque(maxlen=_WINDOW_SAMPLES))
    count: int = 0
    p98: float | None = None
    score: int = 0
    last_strike: float = -math.inf


class Latencies:
    """The recent latencies of one kind of call, by endpoint."""

    def __init__(self, endpoints: int) -> None:
        self.late_after = math.inf
        self._windows = [_Window() for _ in range(endpoints)]
        self._last_timely = -math.inf

    def record(self, endpoint: int, sent_at: float, now: float) -> bool:
        """Add the latency of a request, and return whether its endpoint has now proved slow."""
        window = self._windows[endpoint]
        if now - sent_at < self.late_after:
            window.score = max(window.score - 1, 0)
            self._last_timely = sent_at
        elif sent_at >= window.last_strike or self._last_timely > sent_at:
            # Requests that one pause of the client or the cluster has delayed together count only once.
            window.score += _STRIKE_WEIGHT
            window.last_strike = now
        window.samples.append(now - sent_at)
        window.count += 1
        if window.count % _SAMPLES_PER_UPDATE == 0:
            self._update(window)
        if window.score < _SLOW_SCORE:
            return False
        window.score = 0
        return True

    def _update(self, window: _Window) -> None:
        """Follow the median endpoint, which a failing minority cannot move."""
        samples = sorted(window.samples, reverse=True)
        window.p98 = samples[len(samples) // 50]
        known = sorted(other.p98 for other in self._windows if other.p98 is not None)
        self.late_after = max(2 * known[(len(known) - 1) // 2], _MIN_LATE_AFTER)


class Budget:
    """Limits the extra requests that late requests cause."""

    def __init__(self) -> None:
        self._balance = _INITIAL_BUDGET

    def earn(self) -> None:
        self._balance = min(self._balance + 1, _MAX_BUDGET)

    def spend(self, use_reserve: bool) -> bool:
        """Pay for one speculation if possible. The reserve is kept for endpoints that respond to nothing."""
        if self._balance - _SPECULATION_COST < (0 if use_reserve else _BUDGET_RESERVE):
            return False
        self._balance -= _SPECULATION_COST
        return True
