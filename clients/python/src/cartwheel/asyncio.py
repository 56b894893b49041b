"""The client for asyncio. Start with `Client`. The exceptions, Entry, Page and Cursor are those of `cartwheel`."""

from collections.abc import Callable, Iterable

from ._asyncio_runtime import AsyncioRuntime
from ._batch import Batch
from ._bucket import Bucket
from ._client import Session, Store, new_transport
from ._datatypes import Counter, Map, Set
from ._endpoint import TLS
from ._feed import Feed
from ._lease import Lease
from ._pages import Listing
from ._protocol import Duration
from ._transport import DEFAULT_TIMEOUT, logger

__all__ = ["Batch", "Bucket", "Client", "Counter", "Feed", "Lease", "Listing", "Map", "Session", "Set"]


class Client(Store):
    """A client of one cluster, with the arguments of `cartwheel.Client`.

    Create it once, even before the event loop runs, and share it among tasks. It serves one event loop at a time.
    """

    def __init__(
        self,
        endpoints: str | Iterable[str] = "http://127.0.0.1:8098",
        *,
        token: str | None = None,
        allow_insecure_token: bool = False,
        tls: TLS | None = None,
        timeout: Duration = DEFAULT_TIMEOUT,
        retries: int = 3,
        on_warning: Callable[[str], None] = logger.warning,
    ) -> None:
        super().__init__(
            new_transport(AsyncioRuntime(), endpoints, token, allow_insecure_token, tls, timeout, retries, on_warning)
        )

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """End the endless feeds and the probes, and close the idle connections. A later call opens new connections."""
        await self._transport.close()

    aclose = close

    def session(self, exported: str = "") -> Session:
        """Start a session that shares the client's connections, or continue the session that was exported."""
        return Session(self._transport, exported)
