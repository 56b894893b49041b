package clients

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// A scenarioRow runs on a single node, where no replica can be late, unless it needs several nodes.
type scenarioRow struct {
	name  string
	nodes int
	run   func(*scenario)
}

// scenarios is the behaviour that all clients share. Each row runs with Go, Python, asyncio and JavaScript.
var scenarios = []scenarioRow{
	{"second put", 1, secondPut},
	{"explicit sibling", 1, explicitSibling},
	{"context of a missing key", 1, contextOfMissingKey},
	{"delete", 1, deleteResults},
	{"conditions", 1, conditions},
	{"metadata", 1, metadata},
	{"typed values", 1, typedValues},

	{"update needs a merge", 1, updateNeedsMerge},
	{"update in a lossy bucket", 1, updateInLossyBucket},
	{"racing atomic updates", 1, racingAtomicUpdates},
	{"racing merged updates", 1, racingMergedUpdates},
	{"update sees hidden siblings", 1, updateSeesHiddenSiblings},
	{"update keeps attributes", 1, updateKeepsAttributes},
	{"update changes the expiry", 1, updateChangesExpiry},
	{"update of an expiring value", 1, updateOfExpiringValue},
	{"update of siblings", 1, updateOfSiblings},
	{"update matches the content type", 1, updateMatchesContentType},

	{"default counter", 1, defaultCounter},
	{"Riak counter", 1, riakCounter},
	{"unknown total", 1, unknownTotal},
	{"expiry of data types", 1, expiryOfDataTypes},

	{"lists", 1, lists},
	{"pages", 1, pages},
	{"lists of the previous release", 1, listsOfPreviousRelease},
	{"indexes", 1, indexes},
	{"properties", 1, properties},
	{"feed with resolve", 1, feedWithResolve},

	{"requests per call", 1, requestsPerCall},
	{"token over plain HTTP", 1, tokenOverPlainHTTP},

	{"lost response", 3, lostResponse},
	{"late unsafe write", 3, lateUnsafeWrite},
	{"overload", 3, overload},
	{"feed gone", 3, feedGone},
	{"stolen lock", 3, stolenLock},
	{"lost lease", 3, lostLease},
	{"killed node", 3, killedNode},
}

// waitingScenarios mostly wait for timers, and harm only their own proxies, so their languages run at once.
var waitingScenarios = []scenarioRow{
	{"deadline", 1, deadline},
	{"repeat of an applied write", 1, repeatOfAppliedWrite},
	{"repeat with a context", 1, repeatWithContext},
	{"late first attempt", 3, lateFirstAttempt},
}

// runScenarios runs the rows of the tables that need a cluster of this size.
func (c *cluster) runScenarios(t *testing.T) {
	for _, row := range waitingScenarios {
		if row.nodes == len(c.urls) {
			t.Run(row.name, func(t *testing.T) { c.forAllLanguagesAtOnce(t, row.run) })
		}
	}

	for _, row := range scenarios {
		if row.nodes == len(c.urls) {
			t.Run(row.name, func(t *testing.T) { c.forEachLanguage(t, row.run) })
		}
	}
}

func TestScenariosOnOneNode(t *testing.T) {
	t.Parallel()
	node := lab.StartCluster(t, 1, "--partitions", "8", "--durability", "os")[0]
	c := &cluster{urls: []string{"http://" + node.HTTP}}
	c.admin = newGoClient(t, c.urls)
	c.runScenarios(t)
}

// TestScenariosOnThreeNodes ends with the scenarios that change the cluster for all languages at once.
func TestScenariosOnThreeNodes(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.runScenarios(t)

	t.Run("joining node", func(t *testing.T) {
		joiner := lab.NewNode(t, "n4", t.TempDir(), "--staged", "--join", e2e.Addr(c.Port+1))
		joiner.Start(t)
		url := "http://" + joiner.HTTP
		e2e.Eventually(t, e2e.ShortTimeout, "n4 accepts requests", func() error {
			_, err := lab.Get(url + "/metrics")
			return err
		})
		c.forEachLanguage(t, func(s *scenario) { joiningNode(s, url) })
	})
	// The partitions come last, because a suspicion from that time can still mark a member as down after it has healed.
	t.Run("partition", func(t *testing.T) {
		must(t, c.Chaos("cut", "n1", "n2"))
		must(t, c.Chaos("cut", "n1", "n3"))
		(&e2e.Node{Name: "n1", HTTP: c.HTTPAddr(0), Lab: lab}).AwaitAlive(t, 1)
		c.forEachLanguage(t, partition)
		t.Run("lists", func(t *testing.T) {
			(&e2e.Node{Name: "n2", HTTP: c.HTTPAddr(1), Lab: lab}).AwaitAlive(t, 2)
			c.forEachLanguage(t, listsThatMayMissWrites)
		})
		must(t, c.Chaos("heal"))
		c.AwaitHealthy(t)
	})
}
