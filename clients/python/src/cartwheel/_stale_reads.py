"""The rules by which an update continues with a read of one replica. Nothing in this module does I/O."""

import re

from ._errors import UnavailableError
from ._protocol import Document, Options

# This is Riak's message. The error code is the same for every kind of quorum.
_MISSED_R = re.compile(r"returned 503: R-value unsatisfied: [1-9]")
_COUNTS = re.compile(r"\breplicas=(\d+) primaries=(\d+)\b.* n=(\d+)")


def missed_default_quorum(error: UnavailableError, options: Options) -> bool:
    """Report whether a read has reached some replicas but fewer than R, and the caller has left R to the bucket."""
    has_default_quorum = options.get("r", "default") == "default" and "consistency" not in options
    return has_default_quorum and _MISSED_R.search(str(error)) is not None


def tolerates_stale_reads(properties: Document, options: Options) -> bool:
    """Report whether a bucket has the default read quorum, and shows the values that a write has missed as siblings."""
    keeps_one_value = properties.get("last_write_wins") or properties.get("consistent")
    keeps_siblings = properties.get("allow_mult") is True and not keeps_one_value
    shows_siblings = all(source.get("resolve", "siblings") == "siblings" for source in (properties, options))
    return properties.get("r") == "quorum" and keeps_siblings and shows_siblings


def could_write(error: UnavailableError, properties: Document, options: Options) -> bool:
    """Report whether the replicas that have replied to a failed read are enough for the quorums of a write.

    Otherwise the write would fail too, and turn an error that allows a retry into an unknown outcome.
    """
    counts = _COUNTS.search(error._receipt)
    if counts is None:
        return False
    replicas, primaries, owners = map(int, counts.groups())

    levels = dict(properties)
    if levels.get("dw") == "quorum":  # A bucket also shows this value if its DW follows W.
        del levels["dw"]
    levels.update({name: level for name, level in options.items() if level != "default"})

    replies = {"w": replicas, "dw": replicas, "pw": primaries}
    return all(count >= _fewest_replicas(str(levels.get(name)), owners) for name, count in replies.items())


def _fewest_replicas(level: str, owners: int) -> int:
    """Return a lower bound for the replicas that a quorum needs."""
    majority = owners // 2 + 1
    named = {"one": 1, "quorum": majority, "each_quorum": majority, "all": owners}
    return int(level) if level.isdecimal() else named.get(level, 0)
