package tools

import (
	"encoding/csv"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// With R=3 and W=1, a write without a context waits for a read from the farthest region, which is at least 60 ms away.
func TestBenchMeasuresTheReadBeforeAPut(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "run.csv")
	for _, length := range []string{"2s", "8s", "32s"} { // A busy machine may stall for the whole of a short run.
		runLocalBench(t, "bench", "--local", "3", "--latency", "regions", "--r", "3", "--w", "1", "--keys", "2", "--warm-up", "0s",
			"--for", length, "--staleness=false", "--csv", path)
		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		rows, err := csv.NewReader(file).ReadAll()
		file.Close()
		if err != nil || len(rows) != 2 {
			t.Fatalf("got %q, %v", rows, err)
		}
		figure := func(name string) string {
			if i := slices.Index(rows[0], name); i >= 0 {
				return rows[1][i]
			}
			return ""
		}
		// The two keys have siblings, and reading them must not count as an error.
		if median, err := strconv.ParseFloat(figure("without_context_put_p50_us"), 64); err == nil && figure("without_context_errors") == "0" {
			if median < 59_000 {
				t.Errorf("a write without a context took %v µs", median)
			}
			return
		}
	}
	t.Error("no run measured writes without a context and without errors")
}
