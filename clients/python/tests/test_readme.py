import doctest
import re
from pathlib import Path

from support import TIMEOUT, ClusterTest

README = Path(__file__).parent.parent / "README.md"


class ReadmeTest(ClusterTest):
    def test_examples(self) -> None:
        text = re.sub(r"(?m)^```.*$", "", README.read_text(encoding="utf-8"))
        text, clients = re.subn(r"Client\(.*\)", f"Client({self.endpoints}, timeout={TIMEOUT})", text)
        self.assertEqual(clients, 2)
        examples = doctest.DocTestParser().get_doctest(text + "\n>>> db.close()\n", {}, "README", str(README), 0)
        report: list[str] = []
        result = doctest.DocTestRunner(verbose=False).run(examples, out=report.append)
        self.assertEqual(result.failed, 0, "".join(report))
