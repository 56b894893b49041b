package slowlinks

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

func TestHandoff(t *testing.T) {
	runCluster(t, plainKey, func(t *testing.T, c *cluster) {
		c.slowDown()
		o := largeObject(3)
		c.outsider.StoreHint(c.owners[0], plainKey, o)
		c.awaitReplica(c.owners[0], o)
	})
}

// A new owner pulls its partitions, and lets no other owner push them.
func TestAntiEntropyFetchesAnObjectOnce(t *testing.T) {
	runCluster(t, plainKey, func(t *testing.T, c *cluster) {
		o := largeObject(1)
		c.StoreObject(plainKey, o, c.owners...)

		c.slowDown()
		c.outsider.PostChange(http.StatusAccepted, `{"n":4}`)
		c.awaitReplica(c.outsider, o)

		var received int64
		for _, from := range c.nodes {
			received += c.Net.BytesSent(from.Host(), c.outsider.Host())
		}
		if received >= 2*valuesize.MaxLimit {
			t.Errorf("the node has received %d bytes for one value", received)
		}
	})
}

func TestFeed(t *testing.T) {
	for name, holders := range map[string]int{"quorum read": 3, "version of one owner": 1} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, plainKey, func(t *testing.T, c *cluster) {
				nodetest.PauseRepair(c.nodes, true)
				feed := c.outsider.OpenFeed("POST", "/v1/buckets/b/changes")
				feed.Await(time.Minute, `"cursor"`)

				c.slowDown()
				c.StoreObject(plainKey, largeObject(1), c.owners[3-holders:]...)
				feed.Await(30*time.Second, `"key":"k"`, `"status":200`)
			})
		})
	}
}

// The owners disagree about the hit, so the query fetches their objects.
func TestIndexQuery(t *testing.T) {
	runCluster(t, plainKey, func(t *testing.T, c *cluster) {
		const query = "/buckets/b/index/term_bin/t"
		c.outsider.SetProps(http.StatusNoContent, "b", `{"indexes":{"term_bin":"/term"}}`)
		c.outsider.AwaitPage(query)
		nodetest.PauseRepair(c.nodes, true)
		c.owners[2].Stop()
		c.AwaitDown([]*nodetest.Node{c.outsider}, c.owners[2])
		c.StoreObject(plainKey, largeObject(1), c.owners[0])

		c.slowDown()
		nodetest.WantContains(t, c.want(http.StatusOK, c.outsider, "GET", query, ""), `"keys":["k"]`)
	})
}

// Lists and queries first ask the members for their state. Those small responses wait behind large ones.
func TestScansDuringLargeReads(t *testing.T) {
	runCluster(t, plainKey, func(t *testing.T, c *cluster) {
		const query = "/buckets/small/index/term_bin/t"
		c.outsider.SetProps(http.StatusNoContent, "small", `{"indexes":{"term_bin":"/term"}}`)
		c.want(http.StatusNoContent, c.outsider, "PUT", "/buckets/small/keys/s?w=all", `{"term":"t"}`, nodetest.AsJSON...)
		c.outsider.AwaitPage(query)
		c.StoreObject(plainKey, largeObject(1), c.owners...)
		c.owners[2].Stop()
		c.AwaitDown([]*nodetest.Node{c.outsider}, c.owners[2])

		c.slowDown()
		var reads sync.WaitGroup
		defer reads.Wait()
		for range 4 {
			reads.Go(func() { c.outsider.Want(http.StatusOK, "GET", "/buckets/b/keys/k?timeout=200000", "") })
		}
		time.Sleep(2 * time.Second) // The responses have started, and need about a minute.

		for _, path := range []string{"/buckets/small/keys?keys=true", query} {
			nodetest.WantContains(t, c.want(http.StatusOK, c.outsider, "GET", path, ""), `"keys":["s"]`)
		}
	})
}

func TestBackupAndRestore(t *testing.T) {
	var o vclock.Object
	dir := t.TempDir()
	runCluster(t, plainKey, func(t *testing.T, c *cluster) {
		o = largeObject(3)
		c.StoreObject(plainKey, o, c.owners...)
		c.slowDown()
		nodetest.Must(t, c.outsider.BackupJob().Backup(t.Context(), dir, ""))
	})

	runCluster(t, plainKey, func(t *testing.T, c *cluster) {
		c.slowDown()
		c.outsider.RestoreFrom(dir, backup.Options{}, "")
		if got := c.owners[0].LocalObject(plainKey.Key); len(got.Siblings) != len(o.Siblings) {
			t.Errorf("the restored object has %d siblings, want %d", len(got.Siblings), len(o.Siblings))
		}
	})
}
