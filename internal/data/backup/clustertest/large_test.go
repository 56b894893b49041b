package clustertest

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func numberedName(i int) string { return fmt.Sprintf("k%06d", i) }

// backupOf returns a backup of another cluster with the given number of JSON values in the bucket b.
func backupOf(t *testing.T, keys int) *bytes.Buffer {
	var file bytes.Buffer
	w, err := archive.NewWriter(&file, archive.Header{Cluster: "other"})
	nodetest.Must(t, err)

	for i := range keys {
		value := fmt.Appendf(nil, `{"n":%d,"text":%q}`, i, strings.Repeat("x", 150))
		o := vclock.Record{}.Put(vclock.Write{Value: value, ContentType: "application/json", Time: 1}, vclock.NewActors(1)).Object
		nodetest.Must(t, w.Add(ring.Key{Bucket: "b", Key: numberedName(i)}.Name(), o))
	}
	nodetest.Must(t, w.Close())
	return &file
}

type countingTransport struct {
	http.RoundTripper
	requests atomic.Int64
}

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	c.requests.Add(1)
	return c.RoundTripper.RoundTrip(r)
}

// One key was deleted and one was written in the target, in the middle of ranges that are otherwise empty.
func TestRestoreIntoEmptyRangesKeepsEveryRule(t *testing.T) {
	const keys = 20 * archive.MaxEntries
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, onePartition)
		m := nodes[0]
		m.SetProps(204, "b", `{"indexes":{"n_int":"/n"}}`)

		deleted, written := numberedName(9000), numberedName(15000)
		storeTombstone(env, deleted, nodes...)
		m.Put(written, "new")

		counter := &countingTransport{RoundTripper: env.HTTP.Transport}
		j := nodetest.NewBackupJob(t, &http.Client{Transport: counter}, m.Self().HTTP)
		nodetest.WantErrorWith(t, j.RestoreStream(t.Context(), backupOf(t, keys)), "--revive")

		if p, counts := j.Progress(), nodetest.Outcomes(j); p.Done != keys || counts[backup.Restored] != keys-1 || counts[backup.Deleted] != 1 {
			t.Errorf("the progress is %+v", p)
		}
		if n := counter.requests.Load(); n > 15 {
			t.Errorf("20 blocks took %d requests", n)
		}
		for _, owner := range nodes {
			ingested := owner.Store.Stats().Ingested
			if storage.Patched() && ingested < keys/2 {
				t.Errorf("%s has ingested only %d records", owner.Config.Name, ingested)
			}
			metric := fmt.Sprintf("\ncartwheel_storage_ingested_records_total %d\n", ingested)
			nodetest.WantContains(t, owner.Want(200, "GET", "/metrics", ""), metric)

			if n := len(nodetest.MergedObjects(owner)); n != keys {
				t.Errorf("%s has %d records", owner.Config.Name, n)
			}
		}

		m.Want(404, "GET", "/buckets/b/keys/"+deleted, "")
		m.Want(300, "GET", "/buckets/b/keys/"+written, "")
		m.WantKeys("/buckets/b/index/n_int/20000/20001", "k020000 k020001")
	})
}

// With a fixed rate on every node, a job takes as long as its busiest owner needs for its own keys.
func TestEachOwnerPaysForItsPartOfRestoresAndDrops(t *testing.T) {
	const keys, rate = 3000, 100
	for _, size := range []int{3, 6} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(size, func(c *node.Config) {
				c.Partitions, c.Pace = 64, throttle.Config{Floor: rate, Ceiling: rate}
			})
			env.AwaitSettled(nodes...)

			ideal := time.Duration(keys*3/size) * time.Second / rate
			wantIdealTime := func(job string, run func()) {
				start := time.Now()
				run()
				if took := time.Since(start); took < ideal*3/4 || took > ideal*3/2 {
					t.Errorf("the %s took %v on %d nodes, want about %v", job, took, size, ideal)
				}
			}

			wantIdealTime("restore", func() { nodetest.Must(t, nodes[0].BackupJob().RestoreStream(t.Context(), backupOf(t, keys))) })
			time.Sleep(time.Minute)
			wantIdealTime("drop", func() {
				nodetest.WantContains(t, nodes[0].Want(200, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":3000,"kept":0,"done":true`)
			})

			for _, m := range nodes {
				for i := range keys {
					if _, isCached := m.Store.GetCached(m.StorageKey(numberedName(i))); isCached {
						t.Fatalf("%s has cached %s", m.Config.Name, numberedName(i))
					}
				}
			}
		})
	}
}

// Only the first partition of the page has a lower reap epoch than the backup.
func TestPageReportsMissedDeletesOfAnyPartition(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.ReconfigureBackups(func(cfg *backup.Config) {
			cfg.ReapEpoch = func(partition uint16) uint64 { return uint64(partition) }
		})

		var batches [2]archive.Batch
		for i := range 20 {
			k := m.StorageKey(numberedName(i))
			batches[k.Partition].Add(archive.Entry{Name: k.Name, Object: nodetest.NewObject(1, 1, false)})
		}

		var codec archive.Codec
		var blocks []archive.Block
		for i := range batches {
			block, err := codec.Pack(&batches[i], 1)
			nodetest.Must(t, err)
			blocks = append(blocks, block)
		}

		page, err := archive.Encode(archive.Header{Cluster: m.View().Ring.Realm()}, blocks...)
		nodetest.Must(t, err)
		nodetest.WantContains(t, m.Want(200, "POST", "/restore", string(page)), `"misses_deletes":true`)
	})
}

// An owner checks a range with one seek, which must not overlook a record at either end.
func TestRestoreSeesADeletedKeyAtTheEndsOfARange(t *testing.T) {
	const keys = 5
	for _, deleted := range []int{0, keys - 1} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1, onePartition)[0]
			storeTombstone(env, numberedName(deleted), m)

			j := m.BackupJob()
			nodetest.WantErrorWith(t, j.RestoreStream(t.Context(), backupOf(t, keys)), "--revive")
			if counts := nodetest.Outcomes(j); counts[backup.Deleted] != 1 {
				t.Errorf("with key %d deleted, the outcomes are %v", deleted, counts)
			}
		})
	}
}
