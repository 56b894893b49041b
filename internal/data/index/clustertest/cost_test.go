package clustertest

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// The allocated bytes show how often the node reads a document. They include those of other tests, so this test must not
// run in parallel with any.
func TestRangeQueryReadsEachDocumentOnce(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"n_int":"/n"}}`)
		const documents, size, termsEach = 30, 200_000, 50
		value := strings.Repeat(" ", size) + `{"n":[0`
		for n := 1; n < termsEach; n++ {
			value += fmt.Sprint(",", n)
		}
		for i := range documents {
			m.Put(fmt.Sprint("k", i), value+"]}")
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		const path = "/buckets/b/index/n_int/0/99?max_results=40"
		page := m.AwaitPage(path)
		hits := len(page.Keys)
		for ; page.Continuation != ""; hits += len(page.Keys) {
			page = m.AwaitPage(path + "&continuation=" + page.Continuation)
		}
		runtime.ReadMemStats(&after)
		if reads := (after.TotalAlloc - before.TotalAlloc) / (documents * size); hits != documents*termsEach || reads > 10 {
			t.Errorf("%d hits allocated %d times the size of the documents", hits, reads)
		}
	})
}

func TestLaterPagesSeeChangedRecords(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"n_int":"/n"}}`)
		m.Put("changed", `{"n":[1,3]}`)
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/expiring", `{"n":[1,3]}`, nodetest.WithHeaders(nodetest.AsJSON, "X-Cartwheel-Expires", "+5s")...)
		const path = "/buckets/b/index/n_int/0/9?"
		first := m.AwaitPage(path + "max_results=2")
		m.Overwrite("/buckets/b/keys/changed", `{"n":[1,2,3]}`)
		time.Sleep(5 * time.Second)
		m.WantKeys(path+"continuation="+first.Continuation, "changed changed")
	})
}

// The database allocates for each block that it reads, so the allocations show how far a query walks.
func TestQuerySkipsDeletedEntriesOfLaterTerms(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"indexes":{"state_bin":"/state"}}`)
		nodes[0].Put("kept", `{"state":"done"}`)
		const path = "/buckets/b/index/state_bin/done"
		nodes[0].WantKeys(path, "kept")

		longKeys := nodetest.NumberedKeys(strings.Repeat("k", 450), 8) // Their entries for one term fill a block.
		states := `"waiting"`
		for i := range 500 {
			states += fmt.Sprintf(`,"waiting-%d"`, i)
		}
		measure := func() float64 {
			nodes[0].Stop() // This moves the entries into a table.
			env.Restart(nodes, 0)
			return testing.AllocsPerRun(20, func() { nodes[0].WantKeys(path, "kept") })
		}

		for _, key := range longKeys {
			nodes[0].Put(key, `{"state":[`+states+`]}`)
		}
		before := measure()
		nodes[0].Delete(longKeys...)
		if after := measure(); after > before+300 {
			t.Errorf("a query makes %.0f allocations before the delete, and %.0f afterwards", before, after)
		}
	})
}

func allocatedBy(work func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// This test counts allocations too, so it must not run in parallel with any other.
func TestHitsOfDocumentsWithManyTermsNeedNoFurtherParse(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"word_bin":"/words"}}`)

		const documents, termsEach, hits = 80, 1000, 3000
		words := make([]string, termsEach)
		for i := range words {
			words[i] = fmt.Sprintf(`"%04d%s"`, i, strings.Repeat("w", 100))
		}
		value := `{"words":[` + strings.Join(words, ",") + `]}`
		for i := range documents {
			m.Put(fmt.Sprint("k", i), value)
		}

		allocated := allocatedBy(func() {
			if page := m.AwaitPage(fmt.Sprint("/buckets/b/index/word_bin/0/9?max_results=", hits)); len(page.Keys) != hits {
				t.Fatalf("got %d hits, want %d", len(page.Keys), hits)
			}
		})
		if perHit := int(allocated / hits); perHit > len(value)/2 {
			t.Errorf("each hit has allocated %d bytes, and a document has %d", perHit, len(value))
		}
	})
}
