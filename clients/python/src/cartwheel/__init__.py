"""The client of Cartwheel, a Dynamo-style key-value store. Start with `Client`."""

from ._batch import Batch
from ._bucket import Bucket
from ._client import Client, Session
from ._datatypes import Counter, Map, Set
from ._entry import Entry, Sibling
from ._errors import (
    AuthError,
    BatchError,
    CartwheelError,
    ConditionError,
    FeedGoneError,
    LeaseLostError,
    LockedError,
    PartialResultError,
    RequestError,
    SiblingsError,
    UnavailableError,
    UnknownOutcomeError,
)
from ._feed import Cursor
from ._lease import Lease

__all__ = [
    "AuthError",
    "Batch",
    "BatchError",
    "Bucket",
    "CartwheelError",
    "Client",
    "ConditionError",
    "Counter",
    "Cursor",
    "Entry",
    "FeedGoneError",
    "Lease",
    "LeaseLostError",
    "LockedError",
    "Map",
    "PartialResultError",
    "RequestError",
    "Session",
    "Set",
    "Sibling",
    "SiblingsError",
    "UnavailableError",
    "UnknownOutcomeError",
]
