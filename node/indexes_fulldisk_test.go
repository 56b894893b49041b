package node

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

//test:heavy
func TestIndexBuildAndDropLeaveTheNodeWritable(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		m := env.startCluster(1, disks.attach(t, 1<<30))[0]
		for i := range 60 { // Each entry repeats the long key, so the index needs 18 MB.
			var list []string
			for range 300 {
				list = append(list, rand.Text()[:8])
			}
			m.put(fmt.Sprint(i, strings.Repeat("k", 1000)), `{"f":["`+strings.Join(list, `","`)+`"],"g":"t"}`)
		}
		wantWritable := func() {
			t.Helper()
			for range 120 {
				if time.Sleep(time.Second / 2); m.isReadOnly() {
					t.Fatal(m.store.LowOnSpace())
				}
			}
		}
		stats := m.store.Stats()
		disks["n1"].Add(stats.FloorBytes + 24<<20 - stats.FreeBytes)
		m.setProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
		wantWritable()
		wantContains(t, m.want(http.StatusOK, "GET", "/buckets/b/index", ""), `"paused":["n1"]`)
		m.wantIndexWarning("/buckets/b/index", "disk space")
		wantContains(t, m.want(http.StatusServiceUnavailable, "GET", "/buckets/b/index/f_bin/t", ""), "disk space")

		// The next index has no room either, until the entries of the dropped index are gone.
		stats = m.store.Stats()
		disks["n1"].Add(stats.FloorBytes + 4<<20 - stats.FreeBytes)
		m.setProps(http.StatusNoContent, "b", `{"indexes":{"g_bin":"/g"}}`)
		wantWritable()
		if got := m.awaitPage("/buckets/b/index/g_bin/t").Keys; len(got) != 60 {
			t.Errorf("the second index has %d keys, want 60", len(got))
		}
	})
}
