# The tests of the latest release that the current packages need not pass. docs/internals/releases.md has the rules.
#
# SUITE:
#   differences:
#     NAME OF A TEST:
#       message: a part of its failure message
#       corrects: the wrong result that the test expects
#   left_out:
#     NAME OF A TEST, OR ITS START UP TO A SLASH: the reason

python:
  left_out:
    test_asyncio/CancellationTest: &private It uses private names.
    test_asyncio/TurnTest: *private
    test_asyncio/WaitTest/test_an_unresponsive_cluster_cannot_delay_a_cancellation_for_ever: *private
    test_asyncio/WaitTest/test_data_that_arrived_while_the_loop_was_blocked_is_no_timeout: *private
    test_failover: *private
    test_failures/FeedTest/test_a_blocked_feed_moves_to_another_node: *private
    test_failures/FeedTest/test_a_dropped_feed_closes_its_connection: *private
    test_failures/RetryTest/test_a_closed_or_inherited_connection_is_not_reused: *private
    test_http: *private

javascript:
  left_out:
    failover.test.js: *private
    faults.test.js/a response that hangs times out: *private
    package.test.js/the CommonJS files match the source: &packaging It tests how the package is built.

django:
  left_out:
    django_contract/EngineTest/test_restored_field_warns_once: *private

clients:
  left_out:
    TestCommandExplainsSurprises: &commands It tests the old commands.
    TestFromAnotherModule: *packaging
    TestJavaScriptInBrowser: It needs the build tag "browser". The suite "javascript" tests the browser's transport.
    TestJavaScriptPackage: The suite "javascript" runs its cases.
    TestPython: The suite "python" runs its cases.
    TestToolsAgreeWithV1: *commands

frameworks:
  left_out:
    TestClientArchives: *packaging
    TestDjangoEngineContract: The suite "django" runs its cases.
    TestReleasedClientPrograms: The current tests run the same programs.
    TestUnconfiguredJest: The suite "express" runs its cases.
