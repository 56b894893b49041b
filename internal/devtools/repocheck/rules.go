package repocheck

import "slices"

// Rules returns the import rules of this module. The first rule that matches a package applies.
//
// A layer may import itself and the layers below it. From the bottom, the layers are:
//
//	base < cluster, model < core, data, repair, server, monitor < httpapi < node < tools, cli
func Rules() []Rule {
	// Each list holds one layer and all the layers below it.
	var (
		base    = []string{"internal/base/..."}
		cluster = slices.Concat(base, []string{"internal/cluster/...", "ring", "vclock", "paxos"})
		model   = slices.Concat(base, []string{"internal/model/...", "vclock"})
		core    = slices.Concat(cluster, model, coreDirs)
		httpapi = slices.Concat(core, []string{"httpapi/..."})
		node    = slices.Concat(httpapi, []string{"node/...", "internal/nodeparts"})
		product = slices.Concat(node, []string{"client", "internal/tools/...", "internal/cli/..."})

		testkit    = []string{"internal/testkit/..."}
		everything = slices.Concat(product, testkit)
	)
	return []Rule{
		{Packages: []string{"client/...", "internal/base/hostaddr"}, Imports: []string{"client/internal/...", "internal/base/hostaddr"}, NoLibraries: true,
			TestImports: []string{"internal/testkit/longtest"},
			Reason:      "other programs import the client, so it must need only the standard library, even in its tests, which go mod tidy follows"},
		{Packages: []string{"vclock", "internal/base/wire"}, Imports: []string{"internal/base/wire"}, TestImports: testkit, NoLibraries: true,
			Reason: "vector clocks are pure values and a public API, and the whole store would depend on anything that they import"},
		{Packages: []string{"ring"}, TestImports: testkit, NoLibraries: true,
			Reason: "placement is a pure function of the ring, and must not depend on liveness, storage or the network"},
		{Packages: []string{"paxos"}, TestImports: testkit, NoLibraries: true,
			Reason: "the acceptor and the proposer are pure, so that tests can check them exhaustively"},

		{Packages: base, Imports: base, TestImports: testkit,
			Reason: "base holds general utilities that know nothing about clusters or objects"},
		{Packages: []string{"internal/cluster/..."}, Imports: cluster, TestImports: testkit,
			Reason: "membership and the transport work regardless of the data that the cluster stores"},
		{Packages: []string{"internal/model/..."}, Imports: model, TestImports: testkit,
			Reason: "data types and registers are pure values, on which the store and the quorums build"},
		{Packages: []string{"storage/...", "quorum"}, Imports: slices.Concat(cluster, model, []string{"storage/..."}), TestImports: everything,
			Reason: "the store and the quorums must not depend on the features that use them"},
		{Packages: coreDirs, Imports: core, TestImports: everything,
			Reason: "the components of a node must not depend on the HTTP API, on their wiring in node, or on the tools"},
		{Packages: []string{"httpapi/..."}, Imports: httpapi, TestImports: testkit,
			Reason: "the HTTP API receives its dependencies from node, and must not depend on the tools"},
		{Packages: []string{"node/...", "internal/nodeparts"}, Imports: node, TestImports: everything,
			Reason: "the client, the tools and the commands use a node, and are not part of it"},
		{Packages: []string{"internal/tools/..."}, Imports: slices.Concat(base, toolImports), TestImports: testkit,
			Reason: "tools see a cluster from the outside, as its users do"},
		{Packages: []string{"internal/cli/...", "cmd/..."}, Imports: product, TestImports: testkit,
			Reason: "the binary must contain no test support and no development tools"},
		{Packages: []string{"examples/..."}, Imports: []string{"client", "examples/jsonkey"}, TestImports: testkit,
			Reason: "examples show what a user's program can do"},

		{Packages: []string{"internal/testkit/e2e/realtime"}, TestImports: everything,
			Reason: "this package has only tests, which run commands in the test process"},
		{Packages: []string{"internal/testkit/e2e/...", "internal/testkit/smoke"},
			Imports:     slices.Concat(base, []string{"client", "internal/tools/...", "internal/testkit/e2e"}),
			TestImports: slices.Concat(testkit, []string{"ring", "vclock", "internal/data/backup/archive"}),
			Reason:      "end-to-end tests use the binary and the client as a user does"},
		{Packages: testkit, Imports: everything,
			Reason: "test support must not depend on the development tools"},
		{Packages: []string{"internal/devtools/badgerpatch", "internal/devtools/repocheck"}, NoLibraries: true,
			Reason: "these tools must run before Badger is patched, and when the rest of the module does not compile"},
		{Packages: []string{"internal/devtools/mutate/mutant"}, NoLibraries: true,
			Reason: "every mutated package imports this package"},
		{Packages: []string{"internal/devtools/mutate"}, Imports: []string{"internal/devtools/mutate/mutant"}, TestImports: testkit,
			Reason: "the tool must not depend on the code that it mutates"},
		{Packages: []string{"internal/devtools/..."}, Imports: everything,
			Reason: "each development tool is a separate program"},
	}
}

// coreDirs is the layer of a node's components: the top-level packages of the Dynamo design, and their supporting groups.
var coreDirs = []string{
	"quorum/...", "storage/...", "hintedhandoff/...", "antientropy/...", "gossip/...",
	"internal/data/...", "internal/repair/...", "internal/server/...", "internal/monitor/...",
}

// toolImports lists the packages that tools may import in addition to base.
var toolImports = []string{
	"internal/tools/...",
	"client",
	"internal/data/backup/...",   // the formats of backups
	"internal/cluster/transport", // fault injection wraps the transport's network
	"internal/server/auth",       // the local cluster creates tokens
	"internal/server/ui",         // the local cluster serves the web console
}

// Libraries returns the third-party libraries that only certain packages may import. Any other library may be imported by every
// package whose rule does not set NoLibraries.
func Libraries() []Library {
	return []Library{
		{"github.com/dgraph-io/badger", []string{"storage/internal/engine", "storage/internal/guard", "storage/internal/lsm",
			"storage/internal/salvage", "storage/storagetest", "storage_test"},
			"storage/internal/engine hides Badger, so that an upgrade of Badger stays below one boundary"},
		{"github.com/hashicorp/memberlist", []string{"gossip/..."},
			"other packages learn about failures through the cluster view"},
		{"github.com/cespare/xxhash", []string{"ring", "antientropy/...", "internal/model/crdt"},
			"this hash defines key placement, the Merkle trees and the stored form of data types, and no other package may depend on its values"},
		{"go.opentelemetry.io/otel", []string{"internal/base/tracing"},
			"spans leave the cluster, so one package decides what they can contain"},
		{"github.com/gorilla/mux", []string{"httpapi/...", "internal/server/web/...", "internal/testkit/nodebench"},
			"routing belongs to the HTTP layer; a benchmark uses the router as a baseline"},
	}
}
