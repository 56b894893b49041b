package node_test

import (
	"go/ast"
	"go/build"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/antientropy"
	"cartwheel/httpapi"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/quorum"
)

// A timeout often works only because another one, in another package, is longer. This test lists those relations, so that
// nobody has to find them before changing a value.
func TestTimeoutsFitEachOther(t *testing.T) {
	packages := sourcePackages{}
	of := func(name string) time.Duration { return packages.duration(t, name) }

	var (
		api          = httpapi.Config{}.WithDefaults()
		coordinator  = quorum.Config{}.WithDefaults()
		sessions     = antientropy.Config{}.WithDefaults()
		scans        = scan.Config{}.WithDefaults()
		breaker      = replica.BreakerConfig{}.WithDefaults()
		peers        = transport.Config{}.WithDefaults()
		longestPause = of("internal/repair/throttle.maxPause")
		clockError   = of("internal/cluster/clocks.tolerance")
		retryWindow  = max(of("storage.retryWindow"), of("internal/data/cas.retryWindow"))
	)

	for _, relation := range []struct {
		promise       string
		first, second time.Duration
		mayBeEqual    bool
	}{
		// Clients and the HTTP server
		{promise: "a response can follow the slowest upload and the longest request",
			first: of("internal/server/httpserver.ReadTimeout") + api.MaxTimeout, second: of("internal/server/httpserver.DefaultWriteTimeout")},
		{promise: "the Go client closes an idle connection before the node does",
			first: of("client.idleTimeout"), second: of("internal/server/httpserver.idleTimeout")},
		{promise: "a list reports an unresponsive member in its status",
			first: of("internal/data/scan.stateTimeout"), second: of("httpapi/internal/buckets.firstByteTimeout")},
		{promise: "a list starts its response before the Go client tries another node",
			first: of("httpapi/internal/buckets.firstByteTimeout"), second: of("client.minFailoverWait")},
		{promise: "the Go client's list survives one late keep-alive",
			first: 2 * of("httpapi/internal/buckets.keepAliveInterval"), second: of("client.listIdleTimeout")},
		{promise: "the Go client's feed survives one late cursor",
			first: 2 * of("internal/data/feed.heartbeatInterval"), second: of("client.watchIdleTimeout")},
		{promise: "the Go client's drop survives one late report",
			first: 2 * of("httpapi/internal/buckets.dropReportInterval"), second: of("client.dropIdleTimeout")},
		{promise: "the counts of indexes arrive before the Go client gives up",
			first: of("internal/data/index.countsTimeout"), second: of("client.defaultTimeout")},

		// Requests between nodes
		{promise: "a busy node sends several heartbeats before a fallback node replaces it",
			first: 4 * of("internal/cluster/transport.activityInterval"), second: coordinator.HintAfter},
		{promise: "the circuit breaker notices a failure before the transport has missed four heartbeats",
			first: breaker.Patience, second: 4 * peers.Heartbeat},
		{promise: "a PUT that reads first can wait twice for a silent owner before the Go client tries another node",
			first: 2 * (coordinator.HintAfter + of("quorum.ownerPatience")), second: of("client.minFailoverWait")},
		{promise: "a member whose scans are queued does not count as unresponsive",
			first: of("internal/data/scan.maxQueueTime"), second: scans.PageTimeout},
		{promise: "a node notices each pause in which it can have missed a change of properties",
			first: of("internal/cluster/transport.minLongPause"), second: of("internal/data/props/propsync.pushTimeout")},

		// Membership
		{promise: "a bootstrap remembers a candidate although several discovery rounds are lost",
			first: 4 * of("internal/cluster/membership.discoveryInterval"), second: of("internal/cluster/membership.candidateTTL")},
		{promise: "the next member does not take over from a leader whose poll is late",
			first: 2 * of("internal/cluster/membership.pollInterval"), second: of("internal/cluster/membership.leaderTimeout")},
		{promise: "an operator's command learns why the members have not decided",
			first: of("internal/cluster/membership.decisionTimeout"), second: of("httpapi/internal/admin.consensusTimeout")},

		// Repair
		{promise: "the throttle counts every batch that a receiver accepts",
			first: of("internal/repair/transfer.maxBacklog"), second: longestPause},
		{promise: "a response can carry the throttle's longest pause",
			first: longestPause, second: of("internal/repair/transfer.maxPause")},
		{promise: "an anti-entropy session keeps its slot during the throttle's longest pause",
			first: longestPause, second: of("antientropy.sessionIdleTimeout")},
		{promise: "a throttled anti-entropy request gets a response before its sender gives up",
			first: of("antientropy.serveTimeout"), second: sessions.CallTimeout},
		{promise: "a page of anti-entropy can end before its request times out",
			first: of("antientropy.maxPageTime"), second: of("antientropy.serveTimeout")},
		{promise: "two failed passes of hinted handoff, with 50% jitter between them, count as one series",
			first:  of("hintedhandoff.backoffMax")*3/2 + of("hintedhandoff.maxPassTime"),
			second: of("internal/repair/hintcheck.maxFailureGap")},
		{promise: "a round of reaping can wait for the writes that continue after their response",
			first: coordinator.FollowUpTimeout, second: of("internal/repair/reap.requestTimeout")},

		// Retries and clocks
		{promise: "a retry finds the tombstone of its first attempt",
			first: retryWindow, second: of("internal/repair/reap.DefaultAfter")},
		{promise: "a linearizable key remembers a write while its retries are expected",
			first: retryWindow, second: of("internal/model/register.entryLife")},
		{promise: "a linearizable key remembers an idempotency key as long as any other key does", mayBeEqual: true,
			first: of("internal/data/claims.Period"), second: of("internal/model/register.idempotencyKeyLife")},
		{promise: "a drop allows for every clock that the members confirm", mayBeEqual: true,
			first: clockError, second: of("httpapi/internal/buckets.toleratedSkew")},
		{promise: "the lifetime of a value allows for the clocks of two nodes",
			first: 2 * clockError, second: of("internal/data/props.lifetimeTolerance")},
	} {
		isShorter := relation.first < relation.second
		isAllowedTie := relation.mayBeEqual && relation.first == relation.second
		if !isShorter && !isAllowedTie {
			t.Errorf("%v is too long beside %v, so it is no longer true that %s", relation.first, relation.second, relation.promise)
		}
	}
}

// sourcePackages evaluates constants in the source, so that no package has to export one for this test.
type sourcePackages map[string]*types.Package // by directory

// duration returns the value of a constant such as "quorum.ownerPatience".
func (s sourcePackages) duration(t *testing.T, name string) time.Duration {
	t.Helper()
	dir, identifier, _ := strings.Cut(name, ".")
	if s[dir] == nil {
		s[dir] = checkPackage(t, filepath.Join("..", dir))
	}

	found, isConstant := s[dir].Scope().Lookup(identifier).(*types.Const)
	if !isConstant || found.Val().Kind() != constant.Int {
		t.Fatalf("%s is not a constant, or depends on another package than time", name)
	}
	nanoseconds, _ := constant.Int64Val(found.Val())
	return time.Duration(nanoseconds)
}

// checkPackage type-checks the declarations in dir. Those that need an import other than a unit of time stay unknown.
func checkPackage(t *testing.T, dir string) *types.Package {
	t.Helper()
	listing, err := build.ImportDir(dir, 0)
	nodetest.Must(t, err)

	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range listing.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		nodetest.Must(t, err)
		files = append(files, file)
	}

	checker := types.Config{Importer: timeUnits{}, IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := checker.Check(dir, positions, files, nil) // The missing imports always cause errors.
	return pkg
}

// timeUnits imports each package as if it had only the units of package time, which is much faster than a real import.
type timeUnits struct{}

func (timeUnits) Import(importPath string) (*types.Package, error) {
	pkg := types.NewPackage(importPath, path.Base(importPath))
	units := map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour}
	for name, unit := range units {
		pkg.Scope().Insert(types.NewConst(token.NoPos, pkg, name, types.Typ[types.Int64], constant.MakeInt64(int64(unit))))
	}

	pkg.MarkComplete()
	return pkg, nil
}
