package node_test

import (
	"net/http"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/repair/transfer"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// A component that lacks its limit silently uses a large default.
func TestWiringGivesEachComponentItsLimit(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions, nodetest.RealDisk, func(c *node.Config) {
			c.Memory = 777 << 20
			c.ChangesSpace = 99 << 20
			c.Storage.MaxDataTypeBytes = 55 << 10
		})[0]
		b := m.Config.MemoryBudgets()
		want := map[string]int64{
			"antientropy.Config.HistoryBytes":   b.History,
			"backup.Config.MaxBlockBytes":       backup.BlockLimit(m.Config.Memory),
			"feed.Config.BufferBytes":           8 * int64(b.List),
			"feed.Config.LogBytes":              m.Config.ChangesSpace,
			"httpapi.Config.MaxAnswers":         b.Responses,
			"httpapi.Config.MaxBatches":         int64(b.Batches),
			"httpapi.Config.MaxBodies":          b.Bodies,
			"httpapi.Config.MaxDataTypeBytes":   m.Config.Storage.MaxDataTypeBytes,
			"httpapi.Config.MaxWatchers":        int64(m.Config.MaxWatchers()),
			"httpserver.Listener.SocketBuffer":  int64(b.SocketBuffer),
			"index.Config.CacheBytes":           4 * int64(b.List),
			"scan.Config.BufferBytes":           int64(b.List),
			"quorum.Config.MaxFollowUpBytes":    b.Repairs,
			"quorum.Config.MaxLargeWriteBytes":  b.LargeWrites,
			"replica.Server.MaxDataTypeBytes":   m.Config.Storage.MaxDataTypeBytes,
			"storage.Config.CacheBytes":         b.Cache,
			"storage.Config.DigestBytes":        b.Digests,
			"storage.Config.LargeReads":         int64(b.LargeReads),
			"storage.Config.MaxLargeQueueBytes": b.LargeQueue,
			"storage.Config.MaxQueueBytes":      b.Queue,
			"transfer.ReceiverConfig.MaxBytes":  b.Transfers,
			"transport.Config.MaxResponseBytes": b.PeerResponses,
		}

		got := fieldsOfType[int64](m)
		for name, limit := range fieldsOfType[int](m) {
			got[name] = int64(limit)
		}
		for name, limit := range want {
			wantSame(t, name, got[name], limit)
		}
		wantSame(t, "the limit for repair's transfers", given[transfer.ReceiverConfig](m).MaxBytes, b.Transfers)
		wantSame(t, "forwarded large writes are limited", given[*replica.Server](m).LargeWrites != nil, true)
		wantSame(t, "the store can release the ballast", given[storage.Config](m).ReleaseSpace != nil, true)
		wantSame(t, "the error by which a backup knows corruption", given[backup.Config](m).ErrCorrupt, storage.ErrCorrupt)
	})
}

func TestWiringRunsEveryBackgroundJob(t *testing.T) {
	runPair(t, func(t *testing.T, _, _ *nodetest.Node) {
		var profile strings.Builder
		nodetest.Must(t, pprof.Lookup("goroutine").WriteTo(&profile, 1))

		for _, name := range []string{
			"anti-entropy", "hinted-handoff", "cleanup", "reap", "data-loss", "witness", "catch-up", "scrub",
			"membership", "disk-space", "housekeeping", "aged keys", "indexes", "change logs",
		} {
			wantSame(t, "a goroutine runs "+name, strings.Contains(profile.String(), `"worker":"`+name+`"`), true)
		}
	})
}

// Repair slows down for clients, but not for background work such as a bucket drop.
func TestWiringReportsClientsToTheThrottle(t *testing.T) {
	pace := throttle.Config{Floor: 100, Busy: 200, Ceiling: 1000}
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		putLinearizable(m)
		api := given[httpapi.Config](m)
		ctx := t.Context()
		key := ring.Key{Bucket: "b", Key: "k"}
		options := quorum.Options{N: 3, R: 2, W: 2, NotFoundOK: true, Timeout: time.Minute}
		get := quorum.GetRequest{Key: key, Options: options}
		put := quorum.PutRequest{Key: key, Options: options}
		put.Lossy = true
		read := cas.Request{Key: ring.Key{Type: ring.BuiltInConsistentType, Bucket: "b", Key: "k"}, Timeout: time.Minute}

		for name, test := range map[string]struct {
			at       *nodetest.Node
			request  func() (any, error)
			isClient bool
		}{
			"gets":                        {m, func() (any, error) { return api.Coordinator.Get(ctx, get) }, true},
			"puts":                        {m, func() (any, error) { return api.Coordinator.Put(ctx, put) }, true},
			"gets of another node":        {peer, func() (any, error) { return api.Coordinator.Get(ctx, get) }, true},
			"linearizable gets":           {m, func() (any, error) { return api.Linearizable.Do(ctx, read) }, true},
			"a drop":                      {m, func() (any, error) { return api.Background.Coordinator.Get(ctx, get) }, false},
			"a drop of linearizable keys": {m, func() (any, error) { return api.Background.Linearizable.Do(ctx, read) }, false},
		} {
			m.Env.Await("the full rate", func() bool { return test.at.Throttle.Rate() == pace.Ceiling })
			for range 40 {
				_, err := test.request()
				nodetest.Must(t, err)
				time.Sleep(5 * time.Millisecond)
			}
			wantSame(t, "repair slows down for "+name, test.at.Throttle.Rate() <= pace.Busy, test.isClient)
		}
	}, func(c *node.Config) { c.Pace = pace })
}

func TestWiringPassesOnChangedProperties(t *testing.T) {
	runPair(t, func(t *testing.T, m, _ *nodetest.Node) {
		m.SetProps(http.StatusNoContent, "b", `{"n_val":2,"changes":"24h","last_write_wins":true,"allow_mult":false}`)
		wantSame(t, "the view's n_val", m.View().N(m.StorageKey("k").Name), 2)

		isInUse := slices.ContainsFunc(given[dataloss.Config](m).Buckets(), func(p props.Properties) bool { return p.NVal == 2 })
		wantSame(t, "data loss is assessed for the bucket", isInUse, true)

		m.MergeLocally("deleted", "", nodetest.NewObject(1, 1, false))
		m.MergeLocally("deleted", "", nodetest.NewObject(3, 2, true))
		m.WantList(scan.Query{Bucket: "b"}, nil) // The later delete wins.

		m.Put("k", "v")
		wantSame(t, "the write is in the change log", isLogged(t, m, "k"), true)
	})
}

func TestWiringOfTheView(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		i := m.RingIndexOf(peer)
		v := m.View()
		wantSame(t, "the peer's HTTP address", v.HTTP[i], peer.Self().HTTP)
		wantSame(t, "the peer responds", v.Answers(i), true)
		wantSame(t, "bucket b has local quorums", v.IsLocalBucket(m.StorageKey("k").Name), false)

		m.Env.Net.SetLink(m.Host(), peer.Host(), memnet.Link{Delay: 30 * time.Millisecond})
		m.Env.Await("the view to show the distance", func() bool {
			usual, _ := v.RoundTrip(i)
			return usual >= 30*time.Millisecond
		})
		wantSame(t, "the API knows the distance", given[httpapi.Config](m).RoundTrip() >= 30*time.Millisecond, true)

		m.Env.Net.Partition([]string{m.Host()}, []string{peer.Host()})
		m.Env.Await("the view to show the silence", func() bool { return v.Quiet(i) >= time.Second })
	})
}
