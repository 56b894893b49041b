package operations

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// migration is a node and a mock of Riak, with a bucket that no other test uses.
type migration struct {
	singleNode
	riak   *fakeRiak
	client *client.Client
	bucket client.Bucket
}

func newMigration(t *testing.T, node singleNode, bucket string) migration {
	c, err := client.New(client.Config{Endpoints: []string{node.HTTPAddr(0)}, Timeout: e2e.ShortTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return migration{singleNode{t, node.Dev}, startFakeRiak(t), c, client.Bucket{Type: "plain", Name: bucket}}
}

func (m migration) set(key string, values ...riakValue) {
	m.riak.set(m.bucket.Type, m.bucket.Name, key, values...)
}

func (m migration) reap(key string) {
	m.riak.withLock(func() { delete(m.riak.objects, m.bucket.Key(key)) })
}

// omit hides keys from the lists of keys whose numbers are multiples of every.
func (m migration) omit(every int, keys ...string) {
	m.riak.withLock(func() {
		m.riak.omits = func(list int, noun string, k client.Key) bool {
			return noun == "keys" && list%every == 0 && slices.Contains(keys, k.Key)
		}
	})
}

func (m migration) command(flags string) string {
	return "import --from-riak " + m.riak.url + " --type=" + cmp.Or(m.bucket.Type, "default") + " " + flags
}

func (m migration) expectImport(flags string, code int, texts ...string) {
	m.t.Helper()
	m.expectCommand(m.command(flags), code, texts...)
}

// quickPass returns the flags of a first pass that lists once and reads from a quorum.
func (m migration) quickPass() string { return "--checkpoint " + filepath.Join(m.t.TempDir(), "state") }

func (m migration) stored(key string) []client.Value {
	m.t.Helper()
	o, err := m.client.Get(m.t.Context(), m.bucket.Key(key), client.GetOptions{Resolve: client.ResolveSiblings})
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return slices.DeleteFunc(o.Values, func(v client.Value) bool { return v.Deleted })
}

func (m migration) expectBodies(key string, want ...string) {
	m.t.Helper()
	var got []string
	for _, v := range m.stored(key) {
		got = append(got, string(v.Body))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		m.t.Errorf("%q has %.40q, want %.40q", key, got, want)
	}
}

func TestImportFaults(t *testing.T) {
	t.Parallel()
	node := startSingleNode(t)
	for name, test := range map[string]func(migration){
		"lists": testIncompleteLists, "resume": testResumeWithOtherLists, "line-breaks": testLineBreaks, "metadata": testOddMetadata,
		"plain-in-set": testPlainValueInSetBucket, "deletes": testDeletesBetweenPasses, "delete-guards": testDeleteGuards,
		"binary": testBinaryNames, "unreadable": testUnreadableKeys, "large": testLargeValues, "properties": testDryRunAndProperties,
		"node-down": testRiakNodeDown, "proxy": testProxyThatChangesPaths, "commas": testIndexTermsWithCommas,
		"finished": testResumeWritesNoFinishedKey, "quorums": testQuorumsAreCopied, "retried": testResumedLastPassRetriesFailedKeys,
		"outdated": testOutdatedReplicas, "silent": testSilentLists, "frozen": testFrozenPrimary,
		"compared": testResumedLastPassComparesAgain, "type-command": testDryRunCommandCreatesTheType,
	} {
		t.Run(name, func(t *testing.T) {
			m := newMigration(t, node, name)
			defer m.dropAllBuckets()
			test(m)
		})
	}
}

func testIncompleteLists(m migration) {
	m.set("old", riakText("v"))
	m.set("new", riakText("v"))
	m.set("dead", riakTombstone)
	m.omit(1, "new")
	m.expectImport(m.quickPass(), 0, "1 copied")
	m.omit(2, "new")
	m.expectImport("", 7, "1 copied", "1 missing from a list of Riak", "riak admin transfers")

	m.set("new", riakText("changed"))
	m.omit(1, "new")
	m.expectImport("--replace", 7, "1 missing from a list of Riak")
	m.expectBodies("new", "changed")
	m.omit(2, "dead")
	m.expectImport("--replace", 0, "2 already present")

	m.riak.withLock(func() {
		m.riak.omits = func(list int, noun string, _ client.Key) bool { return noun == "buckets" && list%5 != 0 }
	})
	m.expectImport("--replace", 7, "2 already present", "buckets may be missing")
}

// The counts cannot reveal the skipped keys, because the checkpoint does not include them.
func testResumeWithOtherLists(m migration) {
	flags := "--replace --retry-for 0s --checkpoint " + filepath.Join(m.t.TempDir(), "state")
	m.set("old", riakText("v"))
	m.set("new", riakText("v"))
	for i := range 20 {
		m.riak.set(m.bucket.Type, "resume-later", fmt.Sprint(i), riakText("v"))
	}
	m.omit(1, "new")
	m.riak.withLock(func() { m.riak.failsAfter = 1 })
	m.expectImport(flags, 1, "resume-later: the import stopped")

	m.omit(1)
	m.riak.withLock(func() { m.riak.failsAfter = 0 })
	m.expectImport(flags, 0)
	m.expectBodies("new", "v")
}

var (
	lineBreaks = []string{"checksum: x<LF>", "md5: x<LF>", "zone: x<LF>", "x-riak-index-a_bin: x<LF>", "checksum: x\r<LF>", "md5: x\r<LF>",
		"note: a<LF>b: c", "note: a\r<LF> b"}
	oddMetadata = []string{"dc:title: x", "a b: x", "x-riak-index-a_bin:  a ", "h: \x1b[2J", "X-Riak-Deleted: true", "id: 1\nX-Riak-Meta-Id: 2"}
)

// expectRejected imports each entry alone and in a sibling, between good keys that use the same connection.
func (m migration) expectRejected(entries []string) {
	var names []string
	for i, entry := range entries {
		m.set(fmt.Sprint("one", i), riakWith(entry, "value"))
		m.set(fmt.Sprint("two", i), riakText("other"), riakWith(entry, "value"))
		m.set(fmt.Sprint("good", i), riakWith("author: x", "\r\nvalue"), riakText("other"))
		names = append(names, fmt.Sprintf("/one%d: ", i), fmt.Sprintf("/two%d: ", i))
	}
	m.expectImport("--clients 1 --retry-for 0s", 7, names...)
	for i := range entries {
		m.expectBodies(fmt.Sprint("one", i))
		m.expectBodies(fmt.Sprint("two", i))
		m.expectBodies(fmt.Sprint("good", i), "\r\nvalue", "other")
	}
}

func testLineBreaks(m migration) { m.expectRejected(lineBreaks) }

func testOddMetadata(m migration) {
	m.set("custom", riakWith("X-Riak-Custom: 1\nempty: ", "v"))
	m.set("red\x1b[31m", riakValue{"Content-Type: application/json; v=2\n", "{}"})
	m.expectImport("", 7, `red\x1b[31m: the content type "application/json; v=2"`)
	if v := m.stored("custom"); len(v) != 1 || fmt.Sprint(v[0].Meta) != "map[empty: x-riak-custom:1]" {
		m.t.Errorf("the metadata has changed: %+v", v)
	}
	m.expectRejected(oddMetadata)
}

func testPlainValueInSetBucket(m migration) {
	m.bucket.Type = "tags"
	m.set("set", riakTyped("set", `["x"]`))
	m.set("plain", riakText("v"))
	m.set("mixed", riakTyped("set", `["x"]`), riakText("v"))
	m.expectImport("", 7, "3 keys in Riak, 1 in Cartwheel", "/plain: the bucket has a data type", "/mixed: the bucket has a data type")
	m.set("set", riakTombstone)
	m.expectImport("--replace --delete-surplus", 7, "0 in Cartwheel", "1 deleted from Cartwheel")
}

func testDeletesBetweenPasses(m migration) {
	for _, key := range []string{"kept", "deleted", "reaped"} {
		m.set(key, riakText("a"), riakText("b"))
	}
	m.expectImport("", 0)
	m.reap("reaped")
	for _, flags := range []string{m.quickPass(), "", "--replace"} {
		m.expectImport(flags, 7, "/reaped: the key is only in Cartwheel", "1 only in Cartwheel", "--delete-surplus")
	}
	m.set("deleted", riakTombstone)
	m.expectImport("--replace", 7, "/deleted: the key was deleted in Riak")
	m.expectBodies("deleted", "a", "b")

	m.expectImport("--replace --delete-surplus", 0, "1 key in Riak, 1 in Cartwheel", "/reaped: deleted", "2 deleted from Cartwheel")
	m.expectBodies("kept", "a", "b")
}

func testDeleteGuards(m migration) {
	for _, key := range []string{"listed", "live", "surplus"} {
		m.set(key, riakText("v"))
	}
	m.expectImport("", 0)
	m.reap("surplus")
	expectNoDelete := func(flags string, code int, text string) {
		m.t.Helper()
		m.expectImport("--replace --delete-surplus --retry-for 0s "+flags, code, text)
		m.expectBodies("live", "v")
		m.expectBodies("surplus", "v")
	}
	expectNoDelete("--replace=false", 2, "only for the last pass")
	expectNoDelete("--dry-run", 2, "compares only properties")
	expectNoDelete("--bucket b --keys-from keys", 2, "cannot be combined")

	m.set("\xff", riakText("v"))
	expectNoDelete("", 7, "has not listed the whole bucket")
	m.reap("\xff")

	m.omit(1, "live")
	expectNoDelete("", 7, "not deleted: Riak's lists disagree")
	m.set("live", riakUnreadable)
	expectNoDelete("", 7, "status 500")
	m.set("live", riakText("v"))
	m.riak.withLock(func() { m.riak.primariesDown[m.bucket.Key("live")] = true })
	expectNoDelete("", 7, "/live: read from Riak")
	m.riak.withLock(func() { clear(m.riak.primariesDown) })
	m.omit(1)

	// The key reappears just before the read that precedes its delete.
	confirmations := 0
	m.riak.withLock(func() {
		m.riak.beforeRead = func(key client.Key, r *http.Request) {
			if r.FormValue("pr") != "all" || key.Key != "surplus" {
				return
			}
			if confirmations++; confirmations == 2 {
				m.riak.objects[key] = []riakValue{riakText("v")}
			}
		}
	})
	expectNoDelete("", 7, "has a value in Riak again")

	m.riak.withLock(func() { clear(m.riak.objects) })
	expectNoDelete("--bucket "+m.bucket.Name, 7, "cartwheel bucket drop")
	expectNoDelete("", 7, `"delete-guards" is only in Cartwheel`)
}

func testBinaryNames(m migration) {
	m.set("a+b", riakText("v"))
	m.set("\x9f\xff", riakText("binary"))
	m.riak.set(m.bucket.Type, "binary-later", "k", riakText("v"))
	m.riak.set(m.bucket.Type, "\xfe", "k", riakText("v"))
	m.expectImport("--retry-for 1h", 7, "not valid UTF-8", "--keys-from", "with --bucket", "binary-later: 1 key in Riak, 1 in Cartwheel")
	m.expectBodies("a+b", "v")
	m.expectImport("--bucket \xfe", 0, `\xfe: 1 key in Riak, 1 in Cartwheel`)

	file := filepath.Join(m.t.TempDir(), "keys")
	for _, row := range []struct {
		keys, text string
		code       int
	}{{"a+b\r\n\n%9F%ff", "2 keys in Riak", 0}, {"typo", "not in Riak", 7}, {"100%", "line 1", 1}, {"\n", "is empty", 1}} {
		e2e.WriteFile(m.t, file, row.keys)
		m.expectImport("--replace --bucket binary --keys-from "+file, row.code, row.text)
	}
	m.expectBodies("\x9f\xff", "binary")
}

func testUnreadableKeys(m migration) {
	for i := range 20 {
		m.set(fmt.Sprint("bad", i), riakUnreadable)
		m.set(fmt.Sprint("good", i), riakText("v"))
	}
	m.expectImport("--retry-for 1h", 7, "20 copied, 20 failed", "/bad19: ", "the likely cause")
}

func testLargeValues(m migration) {
	large := strings.Repeat("x", 2_000_000)
	m.set("k", riakText("old"))
	m.expectImport("", 0)
	m.set("k", riakText("small"), riakText(large))
	m.expectImport("--replace --keep-props", 7, "/k: ", "max_value_bytes")
	m.expectBodies("k", "old")

	largest := strings.Repeat(large, 4)
	m.set("largest", riakText(largest))
	m.expectImport("--replace", 0, "raised max_value_bytes from 1048576 to 8000000")
	m.expectBodies("k", "small", large)
	m.expectBodies("largest", largest)

	m.set("largest", riakText(strings.Repeat(large, 9)))
	m.expectImport("--replace", 7, "/largest: the object is larger than 16 MiB")
}

func testDryRunAndProperties(m migration) {
	m.bucket.Type = ""
	m.set("k", riakText("v"))
	m.expectImport("--dry-run", 0, "would set allow_mult to false")
	m.expectImport("", 0, ": set allow_mult to false", "1 copied")

	m.bucket.Type = "tuned"
	m.set("k", riakText("v"))
	notes := []string{"backend is set in Riak", `owner is bill\x1b[2Jing in Riak`}
	m.expectImport("--dry-run --checkpoint "+filepath.Join(m.t.TempDir(), "missing", "state"), 0, notes...)
	m.reap("k")
	for _, dry := range []bool{true, false} {
		m.expectImport(fmt.Sprint("--dry-run=", dry), 0, notes...)
		if types, err := m.client.Types(m.t.Context()); err != nil || slices.Contains(types, "tuned") == dry {
			m.t.Errorf("with --dry-run=%t, the types are %v, %v", dry, types, err)
		}
	}
	if props, err := m.client.TypeProperties(m.t.Context(), "tuned"); err != nil || props["n_val"] != 2.0 || props["sloppy_quorum"] != false {
		m.t.Errorf("the new type has the properties %v, %v", props, err)
	}
}

// Riak still serves other reads, but each of these keys would use up all of --retry-for.
func testRiakNodeDown(m migration) {
	for i := range 20 {
		m.set(fmt.Sprint(i), riakTombstone)
		m.riak.withLock(func() { m.riak.primariesDown[m.bucket.Key(fmt.Sprint(i))] = true })
	}
	m.expectImport("--replace --retry-for 0s", 1, "the import stopped", "all Riak nodes are up")
}

func testProxyThatChangesPaths(m migration) {
	m.set("a+b", riakText("v"))
	m.set("reaped+key")
	m.expectImport("", 0, "1 copied, 1 deleted in Riak")

	m.set("c+d", riakText("v"))
	m.set("a b", riakTombstone) // Riak returns this tombstone for a+b.
	m.riak.withLock(func() { m.riak.decodesPlus = true })
	m.expectImport("--replace --delete-surplus", 7, `/c+d: the key's name reaches Riak as "c d"`)
	m.expectBodies("a+b", "v")
}

func testIndexTermsWithCommas(m migration) {
	for _, terms := range []string{"1,2", "2,1", "2, 1", "2,1, 3"} {
		m.set("k", riakWith("x-riak-index-at_bin: "+terms, "v"))
		m.expectImport("--replace", 0, "1 copied")
		m.expectImport("--replace", 0, "1 already present")
	}
}

// interruptInLaterBucket runs an import that finishes m.bucket and then meets an outage. It returns the flags that resume it.
func (m migration) interruptInLaterBucket(flags string) string {
	flags += " --retry-for 0s --checkpoint " + filepath.Join(m.t.TempDir(), "state")
	later := m.bucket.Name + "-later"
	for i := range 20 {
		m.riak.set(m.bucket.Type, later, fmt.Sprint(i), riakText("v"))
	}
	m.riak.withLock(func() {
		m.riak.beforeRead = func(key client.Key, _ *http.Request) {
			if key.Bucket == later {
				m.riak.failsAfter = 1
			}
		}
	})
	m.expectImport(flags, 1, later+": the import stopped")

	m.riak.withLock(func() {
		m.riak.beforeRead = nil
		m.riak.failsAfter = 0
	})
	return flags
}

// In a consistent type, a deleted key leaves no trace, like a reaped key in any other type.
func testResumeWritesNoFinishedKey(m migration) {
	m.bucket.Type = "strong"
	m.set("k", riakText("v"))
	flags := m.interruptInLaterBucket("")
	m.expectCommand("delete finished k --type strong", 0)

	m.expectImport(flags, 7, "finished/k: the interrupted import had passed this key", "20 keys in Riak, 20 in Cartwheel")
	m.expectCommand("get finished k --type strong", 3)
	m.expectImport(flags+" --replace", 0, "1 copied")
	m.expectCommand("get finished k --type strong", 0, "v")
}

func testQuorumsAreCopied(m migration) {
	m.bucket.Type = "replicated"
	m.expectCommand("type create replicated", 0)
	m.riak.withLock(func() {
		m.riak.otherTypes = map[string]string{"replicated": `"allow_mult":false,"n_val":2,"dw":"quorum"`}
	})
	expectProps := func(bucket, flags, note, want string) {
		m.t.Helper()
		m.riak.set("replicated", bucket, "k", riakText("v"))
		m.expectImport("--bucket "+bucket+flags, 0, note, "1 copied")

		props, err := m.client.Properties(m.t.Context(), client.Bucket{Type: "replicated", Name: bucket})
		if got := fmt.Sprint(props["allow_mult"], props["n_val"] == 2.0, props["dw_follows_w"] != true); err != nil || got != want {
			m.t.Errorf("%s has the properties %v, %v", bucket, props, err)
		}
	}

	expectProps("empty", "", "set n_val to 2 to match Riak", "false true true")
	expectProps("kept", " --keep-props", "n_val is 2 in Riak", "true false false")

	// The tombstone prevents a change of n_val.
	m.expectCommand("put emptied old v --type replicated", 0)
	m.expectCommand("delete emptied old --type replicated", 0)
	expectProps("emptied", "", "n_val and quorums are not copied", "false false false")
}

func testResumedLastPassRetriesFailedKeys(m migration) {
	m.set("k", riakUnreadable)
	flags := m.interruptInLaterBucket("--replace")
	m.set("k", riakText("v"))
	m.expectImport(flags, 0)
	m.expectBodies("k", "v")
}
