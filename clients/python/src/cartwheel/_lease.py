"""The renewal and release of a lock."""

import math
import os
import threading
import time
from collections.abc import Callable, Coroutine, Generator
from typing import Any

from ._errors import CartwheelError, LeaseLostError
from ._lock import Claim, log_failure
from ._protocol import Duration
from ._runtime import Runtime
from ._transport import Transport, logger

_TAKEN = "the key has expired, or another client has changed it"


class _Renewal:
    """The state that a lease shares with its background work, which must not keep the lease alive."""

    def __init__(self, runtime: Runtime, claim: Claim) -> None:
        self.loss: str | None = None  # why the lease was lost
        self.is_abandoned: Callable[[], bool] = lambda: False
        self._runtime = runtime
        self._claim = claim
        self._state_lock = threading.Lock()
        self._ended = threading.Event()

    @property
    def held(self) -> bool:
        if self._claim.has_run_out:
            self.end("it was not renewed in time")
        return not self._ended.is_set()

    def end(self, loss: str | None) -> None:
        with self._state_lock:
            if not self._ended.is_set():
                self.loss = loss
                self._ended.set()

    async def keep_renewing(self) -> None:
        retry_pause = min(self._claim.ttl / 20, 1)
        while True:
            await self._runtime.sleep(max(self._claim.renew_at - time.monotonic(), retry_pause), self._ended)
            if not self.held:
                if self.loss:  # A program that has discarded the lease has no other way to notice.
                    logger.warning("The lock %r was lost, because %s", self._claim.key, self.loss)
                return
            if self.is_abandoned():
                logger.warning("The lock %r will expire, because its acquisition was cancelled", self._claim.key)
                return
            try:
                if not await self._claim.write():
                    self.end(_TAKEN)
            except CartwheelError as error:
                logger.warning("Could not renew the lock %r: %s", self._claim.key, error)


class Lease:
    """A lock that `Client.lock` has acquired. It is renewed in the background until `release` or the end of its block.

    A program may discard the lease, to hold the lock for as long as the process runs.

    Attributes:
        token: The fencing token, which is higher for every later holder. No lease can stop a holder that has been
            paused, so the protected resource must reject a token that is lower than the highest token it has seen.
    """

    def __init__(self, transport: Transport, claim: Claim) -> None:
        runtime = transport.runtime
        self.token = claim.token
        self._transport = transport
        self._claim = claim
        self._process = os.getpid()
        self._first_release = threading.Lock()
        self._renewal = _Renewal(runtime, claim)
        self._join_renewal = runtime.spawn("cartwheel-lease", self._renewal.keep_renewing)

    async def __aenter__(self) -> "Lease":
        return self

    async def __aexit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        try:
            await self.release()
        except LeaseLostError as error:
            if error_type is None:
                raise
            logger.warning("%s", error)  # The block's own exception takes precedence.

    @property
    def held(self) -> bool:
        """Whether the lease is still valid. This needs no request, so check it before each step of a long job."""
        return self._process == os.getpid() and self._renewal.held

    async def release(self, *, deadline: Duration | None = None) -> None:
        """Release the lock, and raise LeaseLostError if the lease was lost before.

        If the cluster is unavailable, the failure is logged, and the lock expires by itself. Further calls do nothing,
        and neither does a call in a forked child.
        """
        transport = self._transport.within(deadline)
        if self._process != os.getpid() or not self._first_release.acquire(blocking=False):
            return
        if self._renewal.held:
            self._renewal.end(None)
        loss = self._renewal.loss
        with transport.runtime.defer_cancellation():
            await self._join_renewal(None if transport.deadline == math.inf else transport.time_left)
            with log_failure(f"release the lock {self._claim.key!r}, which will expire instead"):
                if not await self._claim.release(transport.deadline):
                    loss = loss or _TAKEN
        if loss:
            raise LeaseLostError(f"the lease of the lock {self._claim.key!r} was lost, because {loss}")


class Acquisition(Coroutine[Any, Any, Lease]):
    """A coroutine that acquires a lock, and that also works in `async with`."""

    def __init__(self, acquire: Coroutine[Any, Any, Lease]) -> None:
        self._acquire = acquire

    def __await__(self) -> Generator[Any, None, Lease]:
        return self._acquire.__await__()

    async def __aenter__(self) -> Lease:
        self._lease = await self._acquire
        return self._lease

    async def __aexit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        await self._lease.__aexit__(error_type)

    def send(self, value: Any) -> Any:
        return self._acquire.send(value)

    def throw(self, *error: Any) -> Any:
        return self._acquire.throw(*error)

    def close(self) -> None:
        self._acquire.close()
