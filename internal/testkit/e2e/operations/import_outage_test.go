package operations

import (
	"cmp"
	"fmt"
	"net/http"

	"cartwheel/client"
)

func testOutdatedReplicas(m migration) {
	for typ, value := range map[string]func(string) riakValue{
		"plain": riakText,
		"hits":  func(n string) riakValue { return riakTyped("counter", n) },
		"":      func(n string) riakValue { return riakTyped("counter", n) },
	} {
		m.bucket.Type = typ
		m.set("updated", value("4242"))
		m.set("deleted", riakTombstone)
		m.riak.withLock(func() {
			m.riak.outdated = map[client.Key][]riakValue{m.bucket.Key("updated"): {value("1")}, m.bucket.Key("deleted"): {value("1")}}
		})
		m.expectImport("--keep-props "+m.quickPass(), 0, "2 copied")
		m.expectImport("--keep-props", 7, "/updated: the key has different values", "/deleted: the key was deleted in Riak")
		m.expectImport("--keep-props --replace --delete-surplus", 0, "1 copied", "1 deleted from Cartwheel")
		m.expectCommand("export "+m.bucket.Name+" --type="+cmp.Or(typ, "default"), 0, "4242", "exported 1 key")
	}
}

func testSilentLists(m migration) {
	m.set("k", riakText("v"))
	for _, flags := range []string{"--replace", "--replace --bucket " + m.bucket.Name} {
		m.riak.withLock(func() {
			m.riak.silentList = m.riak.lists + 2
			m.riak.isNodeDown = false
		})
		m.expectImport("--retry-for 100ms "+flags, 0, "1 key in Riak, 1 in Cartwheel")

		m.riak.withLock(func() {
			m.riak.silentList = m.riak.lists + 1
			m.riak.isNodeDown = true
		})
		m.expectImport("--retry-for 100ms "+flags, 1, "has fallen silent", "all Riak nodes are up")
	}
}

// Riak still counts a frozen node as up, so reads of all primaries time out while other reads succeed.
func testFrozenPrimary(m migration) {
	for i := range 20 {
		m.set(fmt.Sprint(i), riakText("v"))
	}
	m.riak.withLock(func() {
		m.riak.reads = 1
		m.riak.beforeRead = func(_ client.Key, r *http.Request) {
			m.riak.failsAfter = 0
			if r.FormValue("pr") == "all" {
				m.riak.failsAfter = 1
			}
		}
	})
	m.expectImport("--replace --retry-for 0s", 1, "the import stopped")
}

func testResumedLastPassComparesAgain(m migration) {
	m.set("k", riakText("old"))
	flags := m.interruptInLaterBucket("--replace")
	m.set("k", riakText("new"))
	m.expectImport(flags, 0)
	m.expectBodies("k", "new")
}
