// Package nodetest runs complete nodes inside a test, on an in-memory network and in simulated time:
//
//	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
//		nodes := env.StartCluster(3)
//		nodes[2].Stop()
//		nodes[0].Put("k", "v")
//		env.Restart(nodes, 2)
//		env.AwaitInSync(nodes)
//		nodes[2].Get("k", "v")
//	})
//
// Start reading at [Run] and [Node]. This package imports every component of a node, so a component
// must use it from an external test package, such as index_test. The names of those test files start
// with "cluster_". A helper belongs here only if the tests of several packages need it.
package nodetest
