// Package conformance runs black-box cases for the Riak-compatible HTTP API, on one node and on three.
//
// The cases are Python functions in testdata/cases_*.py, and need only the standard library. To add a case, give it the
// decorator @case with a new id, whose letter is that of its file. Where Cartwheel deliberately differs from Riak, the
// cases expect Cartwheel's behavior.
//
// The cases share no code with the server. A test fails if a case does not run or checks nothing.
package conformance
