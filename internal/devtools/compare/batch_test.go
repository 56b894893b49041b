package main

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestBatchesAreComparedWithSingleRequestsOfTheSameTrial(t *testing.T) {
	o, err := parseFlags([]string{"--batches"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.systems = allSystems()
	rows := o.emptyRows()
	if len(rows) != 12 || slices.ContainsFunc(rows, func(r Row) bool { return r.Phase != phaseBatch }) {
		t.Fatalf("the rows are %+v", rows)
	}
	var samples []Sample
	for trial, slowdown := range []float64{1, 3} {
		for name, cpu := range map[string]float64{put: 100, putBatch: 25, getQuorum: 10, getBatch: 5} {
			samples = append(samples, Sample{System: "redis", Op: name, Phase: phaseBatch, Keys: o.keys, Trial: trial + 1, ServerCPU: cpu * slowdown})
		}
	}
	report := Report{Rows: computeRows(samples, rows)}
	for _, row := range report.Rows {
		want := map[string]float64{putBatch: 0.25, getBatch: 0.5}[row.Op]
		if row.CPURatioToSingle != (Spread{want, want, want}) {
			t.Errorf("%s: the ratio is %v, want %v", row.Op, row.CPURatioToSingle, want)
		}
	}
	if table := string(report.renderMarkdown()); !strings.Contains(table, "| keys/s ") || !strings.Contains(table, "| 0.25 ") {
		t.Error(table)
	}
}

// fixedBatcher returns the same values for every read.
type fixedBatcher struct {
	batcher
	values [][]byte
}

func (b fixedBatcher) get(context.Context, []string) ([][]byte, error) { return b.values, nil }

func TestIncompleteBatchIsAnError(t *testing.T) {
	p := plan{valueBytes: 2}
	for name, values := range map[string][][]byte{"complete": {{1, 2}, {3, 4}}, "missing": {{1, 2}}, "truncated": {{1, 2}, {3}}} {
		err := p.readAndCheck(t.Context(), fixedBatcher{values: values}, []string{"a", "b"})
		if (err == nil) != (name == "complete") {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}
