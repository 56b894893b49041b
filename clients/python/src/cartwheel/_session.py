"""The tokens of a session. The clients in all languages export them in the same format."""

import base64
import json
import re
import threading
import time
from collections import OrderedDict
from collections.abc import Sequence
from typing import NamedTuple

# A full store forgets the key that it has not updated for the longest time.
_MAX_KEYS = 10_000
_LIFETIME_SECONDS = 300
_MAX_IMPORTED_TOKENS = 1024
_EXPORT_PREFIX = "s1."
_TOKEN = re.compile(r"[A-Za-z0-9_-]+")


class _KeyTokens(NamedTuple):
    tokens: list[str]
    expires: int  # in Unix seconds


class TokenStore:
    """For the path of each key, the tokens that no response has replaced yet. It is safe for threads."""

    def __init__(self, exported: str) -> None:
        self._lock = threading.RLock()
        try:
            self._keys = OrderedDict(_parse_export(exported) if exported else {})
        except (ValueError, TypeError, KeyError, OverflowError, RecursionError) as error:
            raise ValueError(f"the text is not an exported session: {error}") from error

    def get(self, path: str) -> list[str]:
        with self._lock:
            key = self._keys.get(path)
        return key.tokens if key and key.expires >= time.time() else []

    def replace(self, path: str, sent: Sequence[str], token: str) -> None:
        """Store a response's token in place of the tokens of its request. The tokens of concurrent calls remain."""
        with self._lock:
            kept = [old for old in self.get(path) if old not in sent and old != token]
            self._keys[path] = _KeyTokens([*kept, token], int(time.time()) + _LIFETIME_SECONDS)
            self._keys.move_to_end(path)
            while len(self._keys) > _MAX_KEYS:
                self._keys.popitem(last=False)

    def export(self) -> str:
        with self._lock:
            live = {path: key for path, key in self._keys.items() if key.expires >= time.time()}
        keys = [{"k": path, "t": key.tokens, "e": key.expires} for path, key in live.items()]
        text = json.dumps(keys, separators=(",", ":"))
        return _EXPORT_PREFIX + base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")


def _parse_export(exported: str) -> dict[str, _KeyTokens]:
    """Validate and decode an export, which may come from a cookie."""
    if not exported.startswith(_EXPORT_PREFIX):
        raise ValueError(f"it does not start with {_EXPORT_PREFIX!r}")
    latest_expiry = int(time.time()) + _LIFETIME_SECONDS
    keys = {}
    for key in json.loads(base64.urlsafe_b64decode(exported.removeprefix(_EXPORT_PREFIX) + "==")):
        tokens = key["t"]
        if not isinstance(tokens, list) or len(tokens) > _MAX_IMPORTED_TOKENS or not all(map(_TOKEN.fullmatch, tokens)):
            raise ValueError("it has invalid tokens")
        keys[key["k"]] = _KeyTokens(tokens, min(int(key["e"]), latest_expiry))
    return keys
