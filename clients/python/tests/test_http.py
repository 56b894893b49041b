"""Tests of the HTTP parser, with every size of the pieces in which a response can arrive."""

import io
import unittest
from types import SimpleNamespace

from cartwheel._http import MessageError, ResponseReader
from cartwheel._runtime import run

OK = b"HTTP/1.1 200 OK\r\n"
SIZED = OK + b"content-LENGTH: 5\r\n\r\nab\ncd"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n1;x=y\r\na\r\n4\r\nb\ncd\r\n0\r\nTrailer: 1\r\n\r\n"


def start(response: bytes, step: int = 1 << 16) -> ResponseReader:
    source = io.BytesIO(response)

    async def receive(size: int) -> bytes:
        return source.read(min(size, step))

    async def receive_into(buffer: memoryview) -> int:
        return source.readinto(buffer[:step])

    reader = ResponseReader(SimpleNamespace(receive=receive, receive_into=receive_into))
    run(reader.read_head("GET"))
    return reader


class ParserTest(unittest.TestCase):
    def test_valid_responses(self) -> None:
        for response, allows_reuse in [
            (SIZED, True),
            (CHUNKED, True),
            (SIZED.replace(b"\r", b""), True),
            (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + SIZED, True),
            (SIZED.replace(OK, OK + b"Connection: Close\r\n"), False),
            (SIZED.replace(b"1.1 200 OK", b"1.0 200"), False),
            (SIZED.replace(b"1.1", b"1.2"), True),
            (SIZED.replace(OK, OK + b"Content-Length: 5\r\n"), True),
            (SIZED.replace(b" 5", b" 5,5"), True),
            (SIZED.replace(b" 5", b"\r\n 5"), True),
            (OK + b"\r\nab\ncd", False),
        ]:
            for step in range(1, len(response) + 1):
                whole, lines = start(response, step), start(response, step)
                self.assertFalse(whole.allows_reuse)
                self.assertEqual((whole.status, run(whole.read_body())), (200, b"ab\ncd"))
                self.assertEqual([run(lines.read_line()) for _ in range(3)], [b"ab\n", b"cd", b""])
                self.assertEqual([whole.allows_reuse, lines.allows_reuse], [allows_reuse] * 2)

    def test_truncated_and_malformed_responses(self) -> None:
        for response in [
            *(complete[:end] for complete in (SIZED, CHUNKED) for end in range(len(complete))),
            b"SSH-2.0\r\n\r\n",
            SIZED.replace(b"5", b"-5"),
            SIZED.replace(b"5", b"5" * 12),
            SIZED.replace(OK, OK + b"Content-Length: 4\r\n"),
            SIZED.replace(b"5", b"5, 55"),
            SIZED.replace(b"1.1", b"2.0"),
            SIZED.replace(OK, OK + b"A: b\r\n" * 200_000),
            CHUNKED.replace(b"4", b"3"),
            CHUNKED.replace(b"4", b"-4"),
            CHUNKED.replace(b"chunked", b"gzip, chunked"),
        ]:
            with self.assertRaises(MessageError, msg=response[:200]):
                run(start(response).read_body())

    def test_a_header_keeps_spaces_that_are_not_ascii(self) -> None:
        self.assertEqual(start(OK + "A: \tb\xa0 \r\n\r\n".encode()).headers, {"a": "b\xa0"})

    def test_a_folded_header_is_one_line(self) -> None:
        self.assertEqual(start(OK + b"A: b;\r\n \tc: d\n\te\r\nF: g\r\n\r\n").headers, {"a": "b; c: d e", "f": "g"})

    def test_surplus_bytes_prevent_reuse(self) -> None:
        reader = start(SIZED + SIZED)
        self.assertEqual((run(reader.read_body()), reader.allows_reuse), (b"ab\ncd", False))
