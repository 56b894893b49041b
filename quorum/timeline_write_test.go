package quorum

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// timelineWrite follows the write "milk", which has a request id, through a cluster of coordinators.
// Members are numbered in the key's preference order. The word "lww" in the first line selects
// last-write-wins, and "strict" turns fallback nodes off. These are the events:
//
//	put M, retry M   the client sends the first or the second attempt to M
//	replace M        another client reads the key at M, and replaces its values with "eggs"
//	cut M            M loses all its links
//	isolate M        M loses all its links, and gossip notices that
//	interrupt M      M notices that it has been paused
//	heal             all links work again
//
// A write reports its result, the members that have read the key first, and each member's values.
type timelineWrite struct {
	t       *testing.T
	nodes   []*testNode
	options Options
}

func newTimelineWrite(t *testing.T, words []string) *timelineWrite {
	isFlag := func(word string) bool { return word == "lww" || word == "strict" }
	scenario := parseScenario(t, strings.Join(slices.DeleteFunc(slices.Clone(words), isFlag), " "))

	o := scenario.options
	o.Lossy = slices.Contains(words, "lww")
	o.Sloppy = !slices.Contains(words, "strict")
	o.Timeout = time.Second

	c := newCluster(t, scenario.members, o.N, Config{})
	t.Cleanup(c.close)
	return &timelineWrite{t: t, nodes: c.preferenceList(testKey), options: o}
}

func (w *timelineWrite) event(what string, member int, _ time.Duration) string {
	milk := PutRequest{Key: testKey, RequestID: vclock.RequestID{7}, Attempt: 1, Value: []byte("milk"), Options: w.options}

	switch what {
	case "put":
		return w.write(member, milk)
	case "retry":
		milk.Attempt = 2
		return w.write(member, milk)
	case "replace":
		seen := w.nodes[member].object(testKey).Context()
		return w.write(member, PutRequest{Key: testKey, Context: seen, Value: []byte("eggs"), Options: w.options})
	case "cut":
		w.setLinks(w.nodes[member], false, true)
	case "isolate":
		w.setLinks(w.nodes[member], false, false)
	case "interrupt":
		w.nodes[member].coordinator.cfg.WasInterrupted = func() bool { return true }
	case "heal":
		for _, n := range w.nodes {
			w.setLinks(n, true, true)
		}
	default:
		w.t.Fatalf("unknown event %q", what)
	}
	return ""
}

// setLinks sets whether the links between n and the other nodes work, and whether gossip thinks so.
func (w *timelineWrite) setLinks(n *testNode, work, seemToWork bool) {
	for _, other := range w.nodes {
		if other == n {
			continue
		}
		n.links[other.index].cut = !work
		other.links[n.index].cut = !work
		n.alive[other.index] = seemToWork
		other.alive[n.index] = seemToWork
	}
}

func (w *timelineWrite) write(member int, r PutRequest) string {
	_, err := w.nodes[member].coordinator.Put(context.Background(), r)
	synctest.Wait()

	var readers, values []string
	for i, n := range w.nodes {
		var reads int32
		for _, l := range n.links {
			reads += l.reads.Swap(0)
		}
		if reads > 0 {
			readers = append(readers, fmt.Sprint("read by ", i))
		}
		values = append(values, cmp.Or(joinValues(w.objectWithHints(n)), "-"))
	}
	return fmt.Sprint(progress{responded: true}.describe(readers, err), ", values ", values)
}

func (w *timelineWrite) objectWithHints(n *testNode) vclock.Object {
	o := n.object(testKey)
	for _, owner := range w.nodes {
		o, _ = vclock.Merge(o, n.hint(owner, testKey))
	}
	return o
}
