"""Makes the lists of the PreviousRelease, 0.14.0, look like those of this release.

Such a node warns where a later node fails or reports gaps, and only its queries have the parameter "partial".
"""

from dataclasses import replace

from ._errors import RequestError, UnavailableError
from ._protocol import Document, Request
from ._transport import Transport

_GAP_WARNINGS = ("can miss writes and deletes", "may not reflect writes that relied on fallback nodes")


async def send_to_any_release(transport: Transport, request: Request) -> Document:
    """Return the document of a list, a count or a query."""
    is_partial = "partial" in request.query
    try:
        reply = await transport.send(request)
    except RequestError as error:
        if '"partial" is not a parameter' not in str(error):
            raise
        query = {name: value for name, value in request.query.items() if name != "partial"}
        reply = await transport.send(replace(request, query=query))

    warning = reply.document.get("warning") or reply.warning
    if not any(text in warning for text in _GAP_WARNINGS):
        return reply.document
    if not is_partial:
        raise UnavailableError(f"{reply.endpoint} has warned: {warning}", reply.status, "may_miss_writes")
    return {**reply.document, "gaps": [{"partition": -1, "reason": warning}, *reply.document.get("gaps", [])]}
