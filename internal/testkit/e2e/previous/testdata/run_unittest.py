"""Runs the tests in the working directory, and prints each result as a line of JSON.

The first argument is the pattern of the test files, which may read further arguments. Each line of the standard input names a
module, class or test to leave out.
"""

import json
import sys
import unittest
from collections import defaultdict
from collections.abc import Iterator
from unittest import mock


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from flatten(test)
        else:
            yield test


def report(name: str, status: str, message: str = "") -> None:
    print(json.dumps({"name": name, "status": status, "message": message}), file=sys.__stdout__)


def run(name: str, test: unittest.TestCase) -> None:
    # A file that normally runs as a script may refer to its own classes as "__main__.NAME".
    sys.modules["__main__"] = sys.modules[type(test).__module__]

    result = unittest.TestResult()
    unittest.TestSuite([test]).run(result)

    failures: dict[str, str] = defaultdict(str)  # A test can fail again in its tearDown.
    for subtest, traceback in result.failures + result.errors:
        failures[name + subtest.id().removeprefix(test.id())] += traceback

    for _, reason in result.skipped:
        report(name, "skipped", reason)
    for failed_name, message in failures.items():
        report(failed_name, "failed", message)
    if result.unexpectedSuccesses:
        report(name, "failed", "The test was expected to fail.")
    if result.wasSuccessful() and not result.skipped:
        report(name, "passed")


def main() -> None:
    left_out = tuple(f"{group}/" for group in sys.stdin.read().splitlines())
    sys.stdout = sys.stderr

    with mock.patch("unittest.main"):  # A test file may call this function when it is imported.
        suite = unittest.defaultTestLoader.discover(".", sys.argv[1])

    for test in flatten(suite):
        # A module that cannot be imported appears as one failed test.
        name = test.id().removeprefix("unittest.loader._FailedTest.").replace(".", "/")
        if f"{name}/".startswith(left_out):
            report(name, "left out")
        else:
            run(name, test)


main()
