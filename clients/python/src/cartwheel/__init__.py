"""The client of Cartwheel, a Dynamo-style key-value store. Start with `Client`."""

from ._blocking import Batch, Bucket, Client, Counter, Feed, Lease, Listing, Map, Session, Set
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
from ._pages import Page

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
    "Feed",
    "FeedGoneError",
    "Lease",
    "LeaseLostError",
    "Listing",
    "LockedError",
    "Map",
    "Page",
    "PartialResultError",
    "RequestError",
    "Session",
    "Set",
    "Sibling",
    "SiblingsError",
    "UnavailableError",
    "UnknownOutcomeError",
]
