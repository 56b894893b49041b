"""Runs the cases against a disposable cluster, and prints "ok ID TITLE" or "FAIL ID TITLE" for each case."""

import argparse
import importlib
import pathlib
import sys
import traceback
from contextlib import closing

from harness import CASES, Context
from rawhttp import CheckError


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("urls", nargs="+", metavar="URL", help="the URL of each node")
    parser.add_argument("--omit", action="append", default=[], metavar="ID", help="leave out this case")
    options = parser.parse_args()

    for file in sorted(pathlib.Path(__file__).parent.glob("cases_*.py")):
        importlib.import_module(file.stem)

    status = 0
    shared_buckets = {}
    for case_id, (title, function) in CASES.items():
        if case_id in options.omit:
            continue

        home = sum(case_id.encode())  # This spreads the cases over the nodes in the same way in every run.
        try:
            with closing(Context(options.urls, home, shared_buckets)) as context:
                function(context)
            if not context.checks:
                raise CheckError("the case checked nothing")
        except CheckError:
            status = 1
            print(f"FAIL {case_id} {title}\n{traceback.format_exc()}", flush=True)
        else:
            print(f"ok {case_id} {title}", flush=True)
    return status


if __name__ == "__main__":
    sys.exit(main())
