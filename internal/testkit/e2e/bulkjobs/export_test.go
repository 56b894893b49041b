package bulkjobs

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func TestInterruptedExport(t *testing.T) {
	t.Parallel()
	const (
		bucket           = "exported"
		keys             = 2000
		keysWithSiblings = 500
	)

	c := startCluster(t)
	c.load(t, bucket, recordLines(t, e2e.Records{}, keys), "--w=all")

	var siblings strings.Builder
	older, newer := e2e.Records{}, e2e.Records{Version: 1}
	for i := range keysWithSiblings {
		fmt.Fprintf(&siblings, `{"key":%q,"siblings":[{"value":%q},{"value":%q}]}`+"\n", older.Key(i), older.Value(nil, i), newer.Value(nil, i))
	}
	c.load(t, bucket, strings.NewReader(siblings.String()), "--w=all", "--replace")

	uninterrupted, traffic := c.runUninterrupted(t, "export", bucket)
	want := uninterrupted.Stdout.String()
	if lines := strings.Count(want, "\n"); lines != keys {
		t.Fatalf("the uninterrupted export has %d lines, want %d", lines, keys)
	}

	forEachTrial(t, allFaults, func(t *testing.T, tr trial) {
		p := c.startAndHold(t, tr, traffic, "export", bucket)
		c.advanceUntil(t, p, "the export has written a line", func() error { return p.Stdout.CheckContains("\n") })
		c.interrupt(t, tr.fault, p)

		got := p.Stdout.String()
		if tr.fault.endsCommand() {
			var after string
			got, after = cutLastLine(t, got)
			if tr.fault != commandKilled {
				after = lastPrinted(t, p, `To resume, delete its last line, and use --after (.+)`)
			}

			rest := c.runLine(t, "cartwheel export "+bucket+" --after "+after, nil).Stdout.String()
			if rest == "" {
				t.Error("the export was interrupted only after its last key")
			}
			got += rest
		}
		expectSameLines(t, got, want)
	})
}

// cutLastLine deletes the last line, which must not be a record, and finds the last key, as the manual says.
func cutLastLine(t *testing.T, export string) (complete, lastKey string) {
	t.Helper()
	end := strings.LastIndexByte(strings.TrimSuffix(export, "\n"), '\n')
	if last := export[end+1:]; json.Valid([]byte(last)) && !strings.HasPrefix(last, `{"error":`) {
		t.Fatalf("the interrupted export looks complete, because it ends with %s", last)
	}
	start := strings.LastIndexByte(export[:end], '\n') + 1

	var record struct{ Key string }
	if err := json.Unmarshal([]byte(export[start:end]), &record); err != nil {
		t.Fatal(err)
	}
	return export[:end+1], record.Key
}
