import doctest
import re
from pathlib import Path

from support import TIMEOUT, ClusterTest

README = Path(__file__).parent.parent / "README.md"

# The mirror hides an expired value without a refresh. It needs the event of an expiry to show an older sibling.
MORE_CHECKS = """
>>> from support import wait_until
>>> _ = users.put("gone", 1, ttl=2)
>>> _ = users.put("hidden", "older")
>>> _ = users.put("hidden", "newer", ttl=2, context="")
>>> mirror.refresh()
>>> wait_until(lambda: mirror.get("gone") is None)
>>> wait_until(lambda: mirror.refresh() or mirror.get("hidden") == "older")
>>> db.close()
"""


class ReadmeTest(ClusterTest):
    def test_examples(self) -> None:
        text = re.sub(r"(?m)^```.*$", "", README.read_text(encoding="utf-8"))
        text, clients = re.subn(r"Client\(.*\)", f"Client({self.endpoints}, timeout={TIMEOUT})", text)
        self.assertEqual(clients, 3)
        examples = doctest.DocTestParser().get_doctest(text + MORE_CHECKS, {}, "README", str(README), 0)
        report: list[str] = []
        result = doctest.DocTestRunner(verbose=False).run(examples, out=report.append)
        self.assertEqual(result.failed, 0, "".join(report))
