// Package e2e is the harness of the end-to-end tests, which run the real binary as users and operators do: with
// processes, sockets, signals and directories. Behavior that can be tested inside one process is tested elsewhere.
//
// The tests are in the subdirectories, one package per topic. "go test" applies its timeout to each package and runs
// packages in parallel, so split a package when it takes more than about three minutes on two cores. Each package calls
// [Main] from its TestMain. All packages share the directory testdata.
//
// # Model
//
// A [Lab] builds the binary once per package and allocates ports. [Lab.Start] starts a [Process], [Lab.Cluster] starts
// several nodes that form a ring, and [Lab.StartDev] starts "cartwheel dev". [Records] are generated values that can be
// computed again from their number, and a [Pipeline] writes and reads them in bulk over plain connections. [Lab.Planted]
// builds the binary with a bug in it, to show that the checker finds the bug. A [Network] has one network namespace per
// node and a router that can partition them, also in one direction only. A [Session] holds the commands that a reader
// would paste from a document into a shell, and the output that the document shows.
//
// # Guarantees
//
// Every wait has a timeout and reports what did not happen. A process is killed by its id at the end of its test, whatever
// the outcome. [Lab.Close] reports and kills any process of the binary that is still running. If the test process itself
// is killed, by a timeout or a signal, a sweeper process kills what is left and removes the temporary files.
//
// Labs never allocate the same port, even in different processes. An unrelated program can still take a port between its
// allocation and its use.
//
// # Settings
//
// CARTWHEEL_E2E_RECORDS sets how many records TestLoadWhileNodeIsKilled loads. If CARTWHEEL_E2E_LONG is not empty, some
// tests run in their long form, with as many keys and hints as the project's goals name. With -short, no test runs.
//
// # Concurrency
//
// Parallel tests may share a Lab. Everything else belongs to the test that created it.
package e2e
