"""The rule for the pauses of a call that an overloaded node has refused. Nothing here does I/O."""

from dataclasses import dataclass

# This also stands in for the Retry-After that a line of a batch lacks.
MIN_RETRY_AFTER = 1
_PAUSE_PER_REFUSAL = 0.05
_PAUSES_PER_TIMEOUT = 4


@dataclass(frozen=True)
class Refusals:
    """The refusals that one call has received."""

    count: int
    retry_after: float  # of the latest refusal

    def pause(self, is_busy: bool, timeout: float, random: float) -> float:
        """Return the wait before the next attempt, whose endpoint may be busy. `random` is in [0, 1)."""
        pause = self.retry_after if is_busy else (self.count - 1) * _PAUSE_PER_REFUSAL
        return min(pause, self.retry_after, timeout / _PAUSES_PER_TIMEOUT) * (1 + random / 2)
