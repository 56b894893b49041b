package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestFeedWatcherCountsEachWriteOnce(t *testing.T) {
	earlier := (&stamper{}).appendValue(nil, nil)
	stamps := &stamper{start: time.Since(processStart) + 1}
	stamps.writes.Store(100)
	stamps.startMeasuring(time.Hour)
	w := &watcher{stamps: stamps, isTimed: true}
	event := func(value []byte) string { return `{"key":"k","value":"` + string(value) + "\"}\n" }
	repeated := event(stamps.appendValue(nil, make([]byte, 100)))
	lines := "{\"cursor\":\"c\"}\n" + event(earlier) + repeated + repeated + event(stamps.appendValue(nil, nil)) + `{"error":"gone","status":410}`
	isReady := false
	err := readFeedLines(strings.NewReader(lines), func() { isReady = true }, w.receive)
	if !isReady || w.events != 2 || len(w.latencies) != 2 || !strings.Contains(err.Error(), "gone") {
		t.Errorf("ready: %t, %d events, %d latencies, and the error %v", isReady, w.events, len(w.latencies), err)
	}
}

func TestFeedTableDividesItsMedians(t *testing.T) {
	f := &FeedReport{Samples: []FeedSample{
		{System: "cartwheel", Kind: feedOff, PutRate: 100}, {System: "cartwheel", Kind: feedOn, PutRate: 90},
		{System: "cartwheel", Kind: feedOn, PutRate: 160}, {System: "cartwheel", Kind: feedOff, PutRate: 200},
		{System: "etcd-shared", Kind: feedFanOut, EventRate: 10}, {System: "cartwheel", Kind: feedFanOut, EventRate: 30},
		{System: "cartwheel", Kind: feedIdle, Cores: 0.02, CoresWithout: 0.015},
	}}
	var table bytes.Buffer
	f.writeTable(&table)
	for _, want := range []string{"0.83 (0.80-0.90) x no feed", "3.00 x etcd-shared", "| 0.50 "} {
		if !strings.Contains(table.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &table)
		}
	}
}

// TestFeedComparison runs every kind of trial on real servers.
func TestFeedComparison(t *testing.T) {
	if _, err := exec.LookPath("etcd"); err != nil {
		t.Skip("etcd is not installed")
	}
	file := filepath.Join(t.TempDir(), "feed.json")
	dir, args := shortRunArgs(t, "--feed", "--for", "100ms", "--tail", "200ms", "--watchers", "4", "--fan-out-rate", "100", "--json", file)
	wantSamples, idle := 11, "100ms"
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		wantSamples, idle = 9, "0"
	}
	args = append(args, "--idle-watchers", "20", "--idle", idle)
	var output bytes.Buffer
	if code := run(t.Context(), args, &output, &output); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, &output)
	}
	var report Report
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &report)
	}
	if err != nil || len(report.Feed.Samples) != wantSamples {
		t.Fatalf("want %d trials: %v\n%s", wantSamples, err, &output)
	}
	for _, s := range report.Feed.Samples {
		if s.Error != "" || s.Kind == feedLatency && s.PutRate > 0 && s.P50 == 0 {
			t.Errorf("a trial has failed: %+v", s)
		}
	}
	expectEmptyDir(t, dir)
}
