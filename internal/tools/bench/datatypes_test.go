package bench

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/report"
	"cartwheel/internal/tools/bench/workload"
)

// The comparison measures each load next to its baseline, and reports the ratio of their rates.
func TestCompareDataTypes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, run, _ := runOnNewCluster(t, 1, 10, func(cfg *Config, _ *fakeCluster) {
			cfg.Workload, cfg.WarmUp, cfg.For = CompareDataTypes, 0, cfg.For/5
		})
		if len(run.Cells) != 8 || len(run.Ratios) != 4 {
			t.Fatalf("%d cells and the ratios %+v", len(run.Cells), run.Ratios)
		}
		var text, page bytes.Buffer
		if err := report.Table(&text, run, false); err != nil {
			t.Fatal(err)
		}
		for i, want := range []struct {
			baseline, typed  string
			keys, valueBytes int
		}{{"put", "increment", 50, 20}, {"put", "increment", 1, 20}, {"get", "get-counter", 50, 20}, {"put", "set-add", largeKeys, 200_000}} {
			plain, typed, ratio := run.Cells[2*i], run.Cells[2*i+1], run.Ratios[i]
			if plain.Ops[1].Kind != want.baseline || typed.Ops[1].Kind != want.typed || plain.Load.ValueMax != want.valueBytes ||
				plain.Load.Keys != want.keys || typed.Load.Keys != want.keys {
				t.Errorf("%+v is compared with %+v, want %+v", typed.Load, plain.Load, want)
			}
			if op := typed.Ops[0]; op.Failed()+op.NotFound > 0 {
				t.Errorf("%s: errors %v, and %d keys were not found", typed.Name, op.Errors, op.NotFound)
			}
			if ratio.Name != typed.Name || ratio.Baseline != plain.Name || ratio.Throughput != typed.Ops[0].Rate/plain.Ops[0].Rate {
				t.Errorf("the ratio of %s is %+v", typed.Name, ratio)
			}
			if !strings.Contains(text.String(), "times the rate of "+plain.Name) {
				t.Errorf("the report lacks the ratio of %s:\n%s", typed.Name, &text)
			}
		}
		if err := report.HTML(&page, run); err != nil || !strings.Contains(page.String(), "each with a set of 10,000 elements") {
			t.Errorf("the page does not describe the sets: %v", err)
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		var preload struct {
			Elements []string `json:"add_all"`
		}
		if err := json.Unmarshal(c.objects["/types/sets/buckets/"+run.Cells[7].Load.Bucket+"/datatypes/user0000000000"], &preload); err != nil {
			t.Fatal(err)
		}
		slices.Sort(preload.Elements)
		if elements := slices.Compact(preload.Elements); len(elements) != 10_000 || len(elements[0]) != workload.ElementBytes {
			t.Fatalf("the set has %d distinct elements", len(elements))
		}
		for operation := range c.operations {
			element := strings.TrimSuffix(strings.TrimPrefix(operation, `{"add":"`), `"}`)
			if _, known := slices.BinarySearch(preload.Elements, element); !known && operation != `{"increment":1}` {
				t.Fatalf("the operation %s is not an increment, and does not keep the size of the set", operation)
			}
		}
	})
}

func TestInvalidDataTypeRuns(t *testing.T) {
	for want, cfg := range map[string]Config{
		"measures one configuration":   {Workload: CompareDataTypes, Matrix: MatrixClassic},
		"cannot be combined with":      {Workload: CompareDataTypes, Rate: 5, For: time.Second},
		"--elements -1: choose from 1": {Workload: "set-add", Elements: -1},
	} {
		if err := cfg.WithDefaults().ValidateFor(threeNodes); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
