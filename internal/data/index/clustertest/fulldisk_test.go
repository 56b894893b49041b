package clustertest

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

func TestIndexBuildAndDropLeaveTheNodeWritable(t *testing.T) {
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		m := env.StartCluster(1, disks.Attach(t, 1<<30))[0]
		for i := range 60 { // Each entry repeats the long key, so the index needs 18 MB.
			var list []string
			for range 300 {
				list = append(list, rand.Text()[:8])
			}
			m.Put(fmt.Sprint(i, strings.Repeat("k", 1000)), `{"f":["`+strings.Join(list, `","`)+`"],"g":"t"}`)
		}
		wantWritable := func() {
			t.Helper()
			for range 120 {
				time.Sleep(time.Second / 2)
				if m.IsReadOnly() {
					t.Fatal(m.Store.LowOnSpace())
				}
			}
		}
		stats := m.Store.Stats()
		disks["n1"].Add(stats.FloorBytes + 24<<20 - stats.FreeBytes)
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
		wantWritable()
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/buckets/b/index", ""), `"paused":["n1"]`)
		wantIndexWarning(m, "/buckets/b/index", "disk space")
		nodetest.WantContains(t, m.Want(http.StatusServiceUnavailable, "GET", "/buckets/b/index/f_bin/t", ""), "disk space")

		// The next index has no room either, until the entries of the dropped index are gone.
		stats = m.Store.Stats()
		disks["n1"].Add(stats.FloorBytes + 4<<20 - stats.FreeBytes)
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":null,"g_bin":"/g"}}`)
		wantWritable()
		if got := m.AwaitPage("/buckets/b/index/g_bin/t").Keys; len(got) != 60 {
			t.Errorf("the second index has %d keys, want 60", len(got))
		}
	})
}
