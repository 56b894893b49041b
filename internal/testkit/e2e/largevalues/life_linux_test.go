package largevalues

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

const (
	lifeBucket  = "/v1/buckets/life"
	lifeCopy    = "/v1/buckets/copy"
	lifeKey     = "k"
	lifePath    = lifeBucket + "/keys/" + lifeKey
	lifeContext = "X-Cartwheel-Context"

	lifeSlowLink = 20_000_000 // bits per second
)

func TestLifeOfALargeKey(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]lifeOptions{"plain": {}, "tls": {withTLS: true}, "slow": {bitsPerSecond: lifeSlowLink}} {
		t.Run(name, func(t *testing.T) {
			if options.bitsPerSecond > 0 {
				longtest.SkipUnlessEnabled(t, "TestShortLifeOnSlowLinks")
			}
			t.Parallel()

			l := &keyLife{lifeCluster: startLifeCluster(t, options)}
			l.step("write", l.writeConcurrently)
			l.step("join", l.moveByJoin)
			l.step("read", l.read)
			l.step("handoff", l.handOff)
			l.step("watch", l.watch)
			l.step("repair", l.repairWipedOwner)
			l.step("backup", l.backUpAndRestore)
			l.step("export", l.exportAndLoad)
			l.step("resolve", l.resolve)
			l.step("copy", l.copyResolvedValue)
			l.step("linearizable", l.useLinearizableKey)
		})
	}
}

// Package slowlinks covers the other steps on slow links, in virtual time.
func TestShortLifeOnSlowLinks(t *testing.T) {
	t.Parallel()
	l := &keyLife{lifeCluster: startLifeCluster(t, lifeOptions{bitsPerSecond: lifeSlowLink})}
	l.step("write", l.writeConcurrently)
	l.step("join", l.moveByJoin)
	l.step("watch", l.watch)
	l.step("resolve", l.resolve)
}

// keyLife follows one key with three concurrent values of the largest size.
type keyLife struct {
	*lifeCluster
	values       [][]byte
	firstContext string // covers only values[0]
	cursor       string // of the bucket's feed, from before the first write

	// The join sets these fields.
	owners   []*e2e.Node
	outsider *e2e.Node
}

func (l *keyLife) step(name string, run func()) {
	start := time.Now()
	run()
	l.t.Attr(name, time.Since(start).Round(100*time.Millisecond).String())
}

func (l *keyLife) randomValue() []byte {
	value := make([]byte, valuesize.MaxLimit)
	rand.Read(value)
	return value
}

func (l *keyLife) allowLargeValues(path string) {
	l.request(http.StatusNoContent, l.nodes[0], "PUT", path+"/props", []byte(`{"max_value_bytes":8000000}`), "Content-Type", "application/json")
}

// wantSiblings checks that a response, an export or a feed has a line with exactly the written values. Decoding that much
// JSON would cost more than the nodes' work.
func (l *keyLife) wantSiblings(lines []byte) {
	l.t.Helper()
	for line := range bytes.Lines(lines) {
		isMissing := func(value []byte) bool {
			return !bytes.Contains(line, []byte(`"`+base64.StdEncoding.EncodeToString(value)+`"`))
		}
		if bytes.Count(line, []byte(`base64":"`)) == len(l.values) && !slices.ContainsFunc(l.values, isMissing) {
			return
		}
	}
	l.t.Fatalf("the siblings are not the written values: %.600s", lines)
}

func (l *keyLife) wantValue(at *e2e.Node, path string, want []byte) {
	l.t.Helper()
	if _, got := l.request(http.StatusOK, at, "GET", path, nil); !bytes.Equal(got, want) {
		l.t.Fatalf("%s has another value, of %d bytes", path, len(got))
	}
}

// wantReplica reads the key while an owner is isolated, so that neither another replica nor read repair can help.
func (l *keyLife) wantReplica(owner *e2e.Node) {
	l.t.Helper()
	l.isolate(owner)
	_, document := l.request(http.StatusConflict, owner, "GET", lifePath+"?r=1", nil)
	l.must(l.network.Heal())

	l.wantSiblings(document)
	l.awaitRepair()
}

// writeConcurrently writes at each owner during a network partition. An owner that had two of the values would refuse the third.
func (l *keyLife) writeConcurrently() {
	l.allowLargeValues(lifeBucket)
	_, feed := l.request(http.StatusOK, l.nodes[0], "POST", lifeBucket+"/changes?follow=false", nil)
	var position struct{ Cursor string }
	l.must(json.NewDecoder(bytes.NewReader(feed)).Decode(&position))
	l.cursor = position.Cursor

	l.isolate(l.nodes[0])
	l.must(l.network.Partition([]int{1}, []int{2}))
	for _, n := range l.nodes {
		n.AwaitAlive(l.t, 1)
		value := l.randomValue()
		l.request(http.StatusNoContent, n, "PUT", lifePath+"?w=1", value)
		l.values = append(l.values, value)
	}
	header, _ := l.request(http.StatusOK, l.nodes[0], "HEAD", lifePath+"?r=1", nil)
	l.firstContext = header.Get(lifeContext)

	l.must(l.network.Heal())
	l.awaitRepair()
}

func (l *keyLife) moveByJoin() {
	l.join()
	owners, others := l.joiner.Explain(l.t, "life", lifeKey).OwnersAndFallbacks(l.nodes)
	l.owners = owners
	l.outsider = others[0]
	if l.outsider == l.joiner {
		l.t.Fatal("the join has not moved the key")
	}
	l.wantReplica(l.joiner)
}

func (l *keyLife) read() {
	l.t.Helper()
	_, document := l.request(http.StatusConflict, l.outsider, "GET", lifePath, nil)
	l.wantSiblings(document)
}

// handOff replaces one of the values while an owner is down, which leaves a hint with all three.
func (l *keyLife) handOff() {
	down := l.owners[2]
	down.Stop(l.t, syscall.SIGTERM)
	l.owners[0].AwaitAlive(l.t, 3)

	// An object that is over the limit must not grow, so the new value leaves room for its version.
	l.values[0] = l.randomValue()[1000:]
	l.request(http.StatusNoContent, l.owners[0], "PUT", lifePath+"?w=3", l.values[0], lifeContext, l.firstContext)
	if size := l.outsider.Metric(l.t, "cartwheel_hints_bytes"); size < 2.9*valuesize.MaxLimit {
		l.t.Fatalf("the fallback node has %.0f bytes of hints", size)
	}

	delivered := l.outsider.Metric(l.t, "cartwheel_hints_delivered_total")
	e2e.Restart(l.t, l.nodes, down)
	l.awaitRepair()
	l.wantReplica(down)
	if l.outsider.Metric(l.t, "cartwheel_hints_delivered_total") == delivered {
		l.t.Fatal("the hint was not delivered")
	}
}

func (l *keyLife) watch() {
	_, feed := l.request(http.StatusOK, l.outsider, "GET", lifeBucket+"/changes?values=true&follow=false&since="+l.cursor, nil)
	l.wantSiblings(feed)
}

func (l *keyLife) repairWipedOwner() {
	wiped := l.owners[1]
	wiped.Stop(l.t, syscall.SIGTERM)
	wiped.Wipe(l.t)

	e2e.Restart(l.t, l.nodes, wiped)
	l.awaitRepair()
	l.wantReplica(wiped)
}

func (l *keyLife) backUpAndRestore() {
	dir := filepath.Join(l.t.TempDir(), "backup")
	l.run(l.outsider, e2e.Command{Args: []string{"backup", dir}})

	l.request(http.StatusNoContent, l.owners[0], "DELETE", lifePath, nil)
	l.request(http.StatusNotFound, l.owners[0], "GET", lifePath, nil)

	l.run(l.outsider, e2e.Command{Args: []string{"restore", dir, "--revive"}})
	l.awaitRepair()
	l.wantReplica(l.owners[0])
}

// bulkArgs returns the arguments of an export or a load. On slow links, reading all siblings exceeds the default timeout.
func (l *keyLife) bulkArgs(args ...string) []string {
	if l.options.bitsPerSecond > 0 {
		return append(args, "--timeout", "2m")
	}
	return args
}

func (l *keyLife) export() *bytes.Buffer {
	export := new(bytes.Buffer)
	l.run(l.outsider, e2e.Command{Args: l.bulkArgs("export", "life"), Stdout: export})
	return export
}

// exportAndLoad loads the siblings into their own bucket. Another bucket refuses them all, because no write may take an
// object beyond 16 MiB.
func (l *keyLife) exportAndLoad() {
	export := l.export().Bytes()
	l.wantSiblings(export)

	l.run(l.outsider, e2e.Command{Args: l.bulkArgs("load", "life", "-"), Stdin: bytes.NewReader(export)})
	l.read()

	l.allowLargeValues(lifeCopy)
	stderr, code := l.tryRun(l.outsider, e2e.Command{Args: l.bulkArgs("load", "copy", "-"), Stdin: bytes.NewReader(export)})
	if code == 0 || !strings.Contains(stderr, "siblings") {
		l.t.Fatalf("the load into another bucket has exit code %d: %s", code, stderr)
	}
	l.request(http.StatusNotFound, l.outsider, "GET", lifeCopy+"/keys/"+lifeKey, nil)
}

func (l *keyLife) copyResolvedValue() {
	l.run(l.outsider, e2e.Command{Args: l.bulkArgs("load", "copy", "-"), Stdin: l.export()})
	l.wantValue(l.outsider, lifeCopy+"/keys/"+lifeKey, l.values[0])
}

func (l *keyLife) resolve() {
	header, document := l.request(http.StatusConflict, l.outsider, "GET", lifePath, nil)
	l.wantSiblings(document)

	merged := l.randomValue()
	l.request(http.StatusNoContent, l.outsider, "PUT", lifePath, merged, lifeContext, header.Get(lifeContext))
	l.wantValue(l.outsider, lifePath, merged)
	l.values = [][]byte{merged}
}

// useLinearizableKey replaces the value through each node in turn, one of which is no owner.
func (l *keyLife) useLinearizableKey() {
	const bucket = "/v1/types/consistent/buckets/life"
	const path = bucket + "/keys/" + lifeKey
	header, _ := l.request(http.StatusNoContent, l.nodes[0], "PUT", path, []byte("small"))
	l.allowLargeValues(bucket)

	for _, n := range l.nodes {
		value := l.randomValue()
		header, _ = l.request(http.StatusNoContent, n, "PUT", path, value, "If-Match", header.Get("ETag"))
		l.wantValue(n, path, value)
	}
}
