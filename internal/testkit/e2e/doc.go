// Package e2e is the harness for the end-to-end tests. These tests run the real binary as users and
// operators do, with processes, sockets, signals and data directories. Behavior that can be tested
// inside one process is tested elsewhere.
//
// The tests are in the subdirectories, one package per topic. "go test" applies its timeout to each
// package and runs packages in parallel, so split a package when it takes more than about three
// minutes on two cores. Each package calls [Main] from its TestMain, and all packages share the
// directory testdata.
//
// # Overview
//
// Start reading at lab.go and cluster.go. A typical test looks like this:
//
//	nodes := lab.StartCluster(t, 3)
//	nodes[2].Kill()
//	nodes[0].MustPut(t, "/buckets/b/keys/k")
//	e2e.Restart(t, nodes, nodes[2])
//	e2e.Eventually(t, e2e.ShortTimeout, "repair is complete", func() error { return e2e.CheckRepaired(t, nodes) })
//
// The harness has these parts:
//
//   - A [Lab] builds the binary once per package and allocates ports. [Lab.Start] starts a
//     [Process], [Lab.StartCluster] starts several nodes that form a ring, and [Lab.StartDev] starts
//     "cartwheel dev".
//   - An [Object] sends single requests for one key. [Records] generates test data, and a [Pipeline]
//     writes and reads that data in bulk. A [Load] keeps clients running while a test injects faults.
//   - A [Network] runs each node in its own Linux network namespace, and creates network partitions
//     between the nodes.
//   - A [Session] holds the shell commands of a page of the manual, and the output that the page
//     shows for them.
//   - [Lab.BuildWithBug] builds the binary with a deliberate bug, to show that a checker finds the
//     bug.
//
// # Guarantees
//
// Every wait has a timeout and reports which condition was not met. A process is killed by its id
// at the end of its test, whatever the outcome. [Lab.Close] reports and kills any process of the
// binary that is still running. If the test process itself is killed by a timeout or a signal, a
// sweeper process kills the remaining processes and removes the temporary files.
//
// Labs never allocate the same port, even in different processes. An unrelated program can still
// take a port between its allocation and its use.
//
// # Settings
//
// CARTWHEEL_E2E_RECORDS sets how many records TestLoadWhileNodeIsKilled loads. If
// CARTWHEEL_E2E_LONG is not empty, the slow tests run too, and some other tests use much more data.
// A test installs programs only if CARTWHEEL_TEST_INSTALL is not empty. With -short, no test runs.
//
// # Concurrency
//
// Parallel tests may share a Lab. Everything else belongs to the test that created it.
package e2e
