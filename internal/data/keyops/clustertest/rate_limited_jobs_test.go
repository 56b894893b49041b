package clustertest

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
	"cartwheel/node"
)

func startWithRateLimit(env *nodetest.Env, perSecond int) *nodetest.Node {
	return env.StartCluster(1, nodetest.TwoPartitions, func(c *node.Config) { c.ClientRate = perSecond })[0]
}

func numberedRecords(t *testing.T, count int) *recordfile.Reader {
	var text strings.Builder
	for _, key := range nodetest.NumberedKeys("k", count) {
		fmt.Fprintf(&text, `{"key":%q,"value":"v"}`+"\n", key)
	}

	in, err := recordfile.NewReader(strings.NewReader(text.String()), recordfile.Options{})
	nodetest.Must(t, err)
	return in
}

// The reads of one batch use up the limit for five seconds, so RetryFor can pass without any write.
func TestReplacingLoadOutlastsARateLimit(t *testing.T) {
	const records = 80
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		l := bulk.Loader{
			Client: newClient(startWithRateLimit(env, 2), nil), Bucket: bucketB(""), Explain: error.Error,
			Replace: true, FromFile: true, Clients: 8, Batch: 10, RetryFor: 8 * time.Second,
		}

		err := l.Run(t.Context(), numberedRecords(t, records))
		if stored := l.Progress().Counts[bulk.RecordsStored]; err != nil || stored != records {
			t.Errorf("the load has stored %d of %d records: %v", stored, records, err)
		}
	})
}

// The oldest page may have to wait until the limit has paid for all pages that are read ahead.
func TestExportOutlastsARateLimit(t *testing.T) {
	const records = 7000
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := newClient(startWithRateLimit(env, 25), nil)
		l := bulk.Loader{Client: c, Bucket: bucketB(""), Explain: error.Error, FromFile: true, Clients: 1, Batch: 1000, RetryFor: time.Minute}
		nodetest.Must(t, l.Run(t.Context(), numberedRecords(t, records)))
		time.Sleep(time.Minute)

		e := bulk.Exporter{Client: c, Bucket: bucketB(""), RetryFor: time.Minute, Out: recordfile.NewWriter(io.Discard)}
		err := e.Run(t.Context())
		if keys := e.Progress().Counts[bulk.Exported]; err != nil || keys != records {
			t.Errorf("the export has written %d of %d keys: %v", keys, records, err)
		}
	})
}
