"""Detects a lease that nobody can release, because asyncio has cancelled a blocking call that ran in a thread pool.

A thread cannot be cancelled, and only private attributes of the standard library reveal that nobody waits for its
result. If those attributes change, nothing counts as abandoned, which errs on the side of keeping a lock.
"""

import inspect
import weakref
from collections.abc import Callable


def observe_abandonment(lease: object) -> Callable[[], bool]:
    """Return a function that reports whether the calling job has returned the lease only to a cancelled waiter."""
    job, frame, reference = None, inspect.currentframe(), weakref.ref(lease)
    while job is None and (frame := frame and frame.f_back):
        if frame.f_globals.get("__name__") == "concurrent.futures.thread":
            job = getattr(frame.f_locals.get("self"), "future", None)
    callbacks = [c for c in getattr(job, "_done_callbacks", ()) if getattr(c, "__module__", "") == "asyncio.futures"]
    waiters = [inspect.getclosurevars(callback).nonlocals.get("destination") for callback in callbacks]

    def is_abandoned() -> bool:
        nonlocal job
        if job and job.done():
            if job.exception() or job.result() is None or job.result() is not reference():
                waiters.clear()
            job = None  # Its result must not keep the lease alive.
        return reference() is None and job is None and any(waiter and waiter.cancelled() for waiter in waiters)

    return is_abandoned
