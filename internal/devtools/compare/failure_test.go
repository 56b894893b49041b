package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// The store stalls for the first 6 s of 10 s. The operations that are due in the first second miss their deadline.
func TestOpenLoopKeepsItsScheduleDuringAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loop, recovery := (&plan{keys: 100, valueBytes: 1}).newOpenLoop(100), time.Now().Add(5995*time.Millisecond)
		loop.isPrecise = false
		loop.call = func(ctx context.Context, _, _ string, _ []byte) error {
			return timeutil.Sleep(ctx, time.Until(recovery))
		}
		outcomes, err := loop.runDuring(t.Context(), func() error { return timeutil.Sleep(t.Context(), 9995*time.Millisecond) })
		if got := summarizeOutcomes(outcomes); err != nil || got.Samples != 1000 || got.Errors != 100 || got.P50 != 995_000 {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

func TestChangingLoadWritesAndThenOnlyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loop := (&plan{keys: 100, valueBytes: 1}).newOpenLoop(100)
		loop.isPrecise = false
		var mu sync.Mutex
		var ops []string
		loop.call = func(_ context.Context, op, _ string, _ []byte) error {
			mu.Lock()
			defer mu.Unlock()
			ops = append(ops, op)
			return nil
		}

		if err := loop.writeThenRead(t.Context(), 10); err != nil {
			t.Fatal(err)
		}
		writes := slices.Index(ops, callGet)
		if phases := slices.Compact(ops); writes != 10*burstWrites || !slices.Equal(phases, []string{callPut, callGet}) {
			t.Errorf("%d writes, and the phases %v", writes, phases)
		}
		if loop.readsOnly {
			t.Error("the measured load would have no writes")
		}
	})
}

func TestFailureTableRanksQuickErrorsAsSlowest(t *testing.T) {
	var report FailureReport
	add := func(nodes int, fault string, latency time.Duration, failures int) {
		outcomes := make([]*outcome, 1000)
		for i := range outcomes {
			if outcomes[i] = (&outcome{op: callPut, latency: latency}); i < failures {
				outcomes[i] = &outcome{op: callPut, err: errors.New("refused")}
			}
		}
		row := FailureRow{Nodes: nodes, Fault: fault}
		row.summarize(outcomes, []string{callPut})
		report.Rows = append(report.Rows, row)
	}
	add(3, faultNone, 2040*time.Microsecond, 0)
	add(3, faultKilled, 5*time.Millisecond, 2)
	add(5, faultKilled, 7*time.Millisecond, 1)
	var table bytes.Buffer
	report.writeTables(&table)
	for _, want := range []string{"|killed|1000|2|5.0|2.50|failed|-|", "|killed|1000|1|7.0|-|7.0|-|failed|", "|2.0|1.00|2.0|1.00|2.0|", "refused"} {
		if !strings.Contains(strings.ReplaceAll(table.String(), " ", ""), want) {
			t.Errorf("the table lacks %s:\n%s", want, &table)
		}
	}
}

// A write that waits for all replicas shows that the slow disk delays the calls with which Cartwheel commits.
func TestSlowDiskDelaysCommits(t *testing.T) {
	dir, _ := shortRunArgs(t)
	binary, err := filepath.Abs(cartwheelBinary)
	if err != nil {
		t.Fatal(err)
	}
	c, store := &cluster{system: &system{program: binary}, dir: dir, hasSlowDisks: true}, &cartwheelStore{}
	defer func() {
		if err := c.discard(); err != nil {
			t.Error(err)
		}
	}()
	if err := store.start(t.Context(), c, 3); errors.Is(err, errNoSlowDisk) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	c.servers[0].disk.isSlow.Store(true)
	for range 3 {
		start := time.Now()
		err := c.retryUntilSuccess(t.Context(), func(ctx context.Context) error {
			_, err := store.admin.Put(ctx, client.Key{Bucket: failureBucket, Key: "k"}, client.Value{Body: []byte("v")}, client.PutOptions{Quorum: client.Quorum{W: "all"}})
			return err
		})
		if took := time.Since(start); err != nil || took < syncDelay {
			t.Errorf("the write took %v: %v", took, err)
		}
	}
}

// TestFailureComparison runs both stores on real servers, and draws the chart.
func TestFailureComparison(t *testing.T) {
	if _, err := exec.LookPath("etcd"); err != nil {
		t.Skip("etcd is not installed")
	}
	file := filepath.Join(t.TempDir(), "failures")
	dir, args := shortRunArgs(t, "--failures", "--faults", "frozen", "--nodes", "3", "--for", "200ms", "--keys", "200",
		"--rate", "200", "--json", file, "--svg", file+".svg")
	var table bytes.Buffer
	if code := run(t.Context(), args, &table, t.Output()); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, &table)
	}
	var report Report
	text, err := os.ReadFile(file)
	if err = errors.Join(err, json.Unmarshal(text, &report)); err != nil || len(report.Failures.Rows) != 3 {
		t.Fatalf("want rows for Cartwheel, a follower and a leader: %v\n%s", err, &table)
	}
	for _, row := range report.Failures.Rows {
		for op, l := range row.Ops {
			if l.Samples == l.Errors || row.FaultBegin <= 0 {
				t.Errorf("%s, %s: %+v, with the fault at %v s", row.series(), op, l, row.FaultBegin)
			}
		}
	}
	chart, err := os.ReadFile(file + ".svg")
	if err = errors.Join(err, xml.Unmarshal(chart, new(struct{}))); err != nil || !bytes.Contains(chart, []byte("etcd, leader fails")) {
		t.Errorf("%v in the chart %s", err, chart)
	}
	expectEmptyDir(t, dir)
}
