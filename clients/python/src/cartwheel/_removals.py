"""The warning for a delete or a removal whose own read may have missed a value."""

import re
from collections.abc import Callable

_COUNTS = re.compile(r"\bprimaries=(\d+) fallbacks=(\d+)\b.* n=(\d+)")
_EVENTUAL = re.compile(r"\bconsistency=eventual\b")


def warn_if_values_may_survive(key_path: str, receipt: str, warn: Callable[[str], None]) -> None:
    """Warn if a read has counted fallback nodes and no majority of the owners.

    The node cannot give this warning, because it does not know the purpose of the read.
    """
    counts = _COUNTS.search(receipt)
    if counts is None or _EVENTUAL.search(receipt):
        return

    primaries, fallbacks, owners = map(int, counts.groups())
    has_owner_majority = primaries > owners // 2
    if fallbacks > 0 and not has_owner_majority:
        warn(
            f"Only {primaries} of {owners} owners of {key_path} replied to the read before a delete or removal, "
            "so a value may survive. Repeat the call when all owners are up, unless the key has been written again. "
            "Do not reuse a request id."
        )
