package clustertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/job"
	"cartwheel/internal/tools/recordfile"
)

func TestLoadComparesEachRecordWithItsKey(t *testing.T) {
	const (
		past   = `,"expires":"1999-01-01T00:00:00Z"`
		future = `,"expires":"2001-01-01T00:00:00.0005Z"`
		a, b   = `"value":"a"`, `"value":"b"`
		both   = `"siblings":[{"value":"a"},{"value":"b"}]`
		number = `"datatype":"counter","value":1`
	)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		c := newClient(m, nil)

		for n, row := range []struct {
			props          map[string]any
			before, record string
			replace        bool
			outcome        job.Counter
			after          string // a part of the export
		}{
			{nil, a, a, false, bulk.RecordsUnchanged, a},
			{nil, a, b, false, bulk.RecordsFailed, a},
			{nil, a, b, true, bulk.RecordsStored, b},
			{nil, a, a + `,"meta":{"m":"1"}`, false, bulk.RecordsFailed, a + "}"},
			{nil, a, a + future, false, bulk.RecordsFailed, a + "}"},
			{nil, a + future, a, false, bulk.RecordsFailed, "2001"},
			{nil, a + future, a + future, false, bulk.RecordsUnchanged, "2001"},
			{nil, both, both, false, bulk.RecordsUnchanged, both},
			{nil, both, a, false, bulk.RecordsFailed, both},
			{nil, a, both, false, bulk.RecordsFailed, a + "}\n"},
			{nil, a, `"siblings":[{"value":"a"},{"value":"b"` + past + `}]`, false, bulk.RecordsUnchanged, a + "}\n"},
			{nil, a + past, a + past, false, bulk.RecordsExpired, ""},
			{nil, a, b + past, true, bulk.RecordsFailed, a},
			{nil, number, number + past, true, bulk.RecordsFailed, number},
			{map[string]any{"allow_mult": false}, a, b, false, bulk.RecordsFailed, a},
			{map[string]any{"resolve": "lww"}, both, both, false, bulk.RecordsUnchanged, both},
			{map[string]any{"ttl": "30m"}, a, a, false, bulk.RecordsUnchanged, a},
			{map[string]any{"ttl": 1800}, a + future, a + future, false, bulk.RecordsUnchanged, a},
		} {
			bucket := client.Bucket{Name: fmt.Sprint("row", n)}
			if row.props != nil {
				nodetest.Must(t, c.SetProperties(t.Context(), bucket, row.props))
			}
			load := func(fields string, replace bool) job.Progress {
				l := bulk.Loader{Client: c, Bucket: bucket, Replace: replace, Clients: 1, Explain: error.Error}
				in, err := recordfile.NewReader(strings.NewReader(`{"key":"k",`+fields+"}"), recordfile.Options{})
				nodetest.Must(t, err)
				nodetest.Must(t, l.Run(t.Context(), in))
				return l.Progress()
			}

			load(row.before, false)
			got := load(row.record, row.replace)

			var export strings.Builder
			nodetest.Must(t, (&bulk.Exporter{Client: c, Bucket: bucket, Out: recordfile.NewWriter(&export)}).Run(t.Context()))
			if got.Counts[row.outcome] != 1 || !strings.Contains(export.String(), row.after) {
				t.Errorf("%+v: the counts are %v, and the export is %s", row, got.Counts, export.String())
			}
		}
	})
}

func TestEditedExportReplacesOnlyTheExportedValues(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(3, nodetest.TwoPartitions)[0]
		c := newClient(m, nil)
		m.Put("same", "old")
		m.Put("changed", "old")
		edited := strings.ReplaceAll(exportText(t, c, ""), `"old"`, `"edited"`)
		m.Want(http.StatusNoContent, "PUT", "/v1/buckets/b/keys/changed", "newer")

		if failures := loadText(t, c, "", edited, false); !strings.Contains(failures, `"changed": the key already has a different value`) {
			t.Errorf("the failures are %q", failures)
		}
		m.Get("same", "edited")
		m.Get("changed", "newer")
	})
}

func TestLoadIntoAnEmptyBucketReadsNoKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var batches atomic.Int64
		c := newClient(env.StartCluster(1, nodetest.TwoPartitions)[0], func() error { batches.Add(1); return nil })

		l := bulk.Loader{Client: c, Bucket: bucketB(""), Explain: error.Error, FromFile: true, Clients: 4, Batch: 10}
		nodetest.Must(t, l.Run(t.Context(), numberedRecords(t, 50)))
		if batches.Load() != 5 {
			t.Errorf("the load has sent %d batches, want 5", batches.Load())
		}
	})
}

// The value may be on the owners that are down, and the record would become its sibling.
func TestLoadFailsWithoutAMajorityOfOwners(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[0].Put("other", "v")
		nodes[1].StopAbruptly()
		nodes[2].StopAbruptly()

		for _, replace := range []bool{false, true} {
			l := bulk.Loader{Client: newClient(nodes[0], nil), Bucket: bucketB(""), Explain: error.Error, Clients: 1, Replace: replace}
			l.Put.Consistency, l.Put.Timeout = client.ConsistencyEventual, time.Second
			nodetest.Must(t, l.Run(t.Context(), numberedRecords(t, 1)))
			if counts := l.Progress().Counts; counts[bulk.RecordsFailed] != 1 {
				t.Errorf("replace is %t, and the counts are %v", replace, counts)
			}
		}
	})
}

func TestLoadReplacesASetThatLeavesNoRoom(t *testing.T) {
	record := func(prefix string, count int) string {
		elements := nodetest.NumberedKeys(strings.Repeat(prefix, 1000), count)
		slices.Sort(elements)
		return `{"key":"k","datatype":"set","value":["` + strings.Join(elements, `","`) + `"]}` + "\n"
	}
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := newClient(env.StartCluster(1, nodetest.TwoPartitions)[0], nil)
		for _, text := range []string{record("a", 400), record("b", 900), record("c", 900)} {
			if failures := loadText(t, c, "sets", text, true); failures != "" || exportText(t, c, "sets") != text {
				t.Fatalf("the set was not replaced: %s", failures)
			}
		}

		failures := loadText(t, c, "sets", record("d", 1500), true)
		if !strings.Contains(failures, "partly written") || strings.Contains(failures, "nothing was changed") {
			t.Errorf("a set above the limit has failed with %q", failures)
		}
	})
}
