"""The renewal and release of a lock."""

import threading
import time

from ._errors import CartwheelError, LeaseLostError
from ._lock import Claim, log_failure
from ._transport import logger

_TAKEN = "the key has expired, or another client has changed it"


class Lease:
    """A lock that `Client.lock` has acquired. A thread renews it until `release` or the end of the `with` block.

    Attributes:
        token: The fencing token, which is higher for every later holder. No lease can stop a holder that has been
            paused, so the protected resource must reject a token that is lower than the highest token it has seen.
    """

    def __init__(self, claim: Claim) -> None:
        self.token = claim.token
        self._claim = claim
        self._state_lock = threading.Lock()
        self._loss: str | None = None  # why the lease was lost
        self._is_released = False
        self._ended = threading.Event()
        self._renewer = threading.Thread(target=self._keep_renewing, name="cartwheel-lease", daemon=True)
        self._renewer.start()

    def __enter__(self) -> "Lease":
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        try:
            self.release()
        except LeaseLostError as error:
            if error_type is None:
                raise
            logger.warning("%s", error)  # The block's own exception takes precedence.

    @property
    def held(self) -> bool:
        """Whether the lease is still valid. This needs no request, so check it before each step of a long job."""
        if time.monotonic() >= self._claim.valid_until:
            self._end("it was not renewed in time")
        return not self._ended.is_set()

    def release(self) -> None:
        """Release the lock, and raise LeaseLostError if the lease was lost before. Further calls do nothing.

        If the cluster is unavailable, the failure is logged, and the lock expires by itself.
        """
        with self._state_lock:
            if self._is_released:
                return
            self._is_released = True
        if self.held:
            self._end(None)
        self._renewer.join()
        with log_failure(f"release the lock {self._claim.key!r}, which will expire instead"):
            if not self._claim.release():
                self._loss = self._loss or _TAKEN
        if self._loss:
            raise LeaseLostError(f"the lease of the lock {self._claim.key!r} was lost, because {self._loss}")

    def _end(self, loss: str | None) -> None:
        with self._state_lock:
            if not self._ended.is_set():
                self._loss = loss
                self._ended.set()

    def _keep_renewing(self) -> None:
        retry_pause = min(self._claim.ttl / 20, 1)
        while True:
            self._ended.wait(max(self._claim.renew_at - time.monotonic(), retry_pause))
            if not self.held:
                return
            try:
                if not self._claim.write():
                    self._end(_TAKEN)
            except CartwheelError as error:
                logger.warning("Could not renew the lock %r: %s", self._claim.key, error)
