"""The rules by which an update continues with a read of one replica. Nothing in this module does I/O."""

import re

from ._errors import UnavailableError
from ._protocol import Document, Options

# This is Riak's message. The error code is the same for every kind of quorum.
_MISSED_R = re.compile(r"returned 503: R-value unsatisfied: [1-9]")


def missed_default_quorum(error: UnavailableError, options: Options) -> bool:
    """Report whether a read has reached some replicas but fewer than R, and the caller has left R to the bucket."""
    has_default_quorum = all(options.get(name, "default") == "default" for name in ("r", "consistency"))
    return has_default_quorum and _MISSED_R.search(str(error)) is not None


def tolerates_stale_reads(properties: Document, options: Options) -> bool:
    """Report whether a bucket has the default read quorum, and shows the values that a write has missed as siblings."""
    keeps_one_value = properties.get("last_write_wins") or properties.get("consistent")
    keeps_siblings = properties.get("allow_mult") is True and not keeps_one_value
    shows_siblings = all(source.get("resolve", "siblings") == "siblings" for source in (properties, options))
    return properties.get("r") == "quorum" and keeps_siblings and shows_siblings
