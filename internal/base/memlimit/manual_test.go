package memlimit

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestManualGivesTheBudgets(t *testing.T) {
	const path = "docs/operate/sizing.md"
	page, err := os.ReadFile("../../../" + path)
	if err != nil {
		t.Fatal(err)
	}

	small := Divide(512 * mib)
	large := Divide(4 * gib)
	rows := []struct {
		name        string
		least, most int64
	}{
		{"Record cache", small.Cache, large.Cache},
		{"Digest cache", small.Digests, large.Digests},
		{"One sorted list", int64(small.List), int64(large.List)},
		{"Writes of up to 64 KiB queued for commit", small.Queue, large.Queue},
		{"Larger writes queued for commit", small.LargeQueue, large.LargeQueue},
		{"Requests queued per peer", small.PeerCalls, large.PeerCalls},
		{"Responses queued per peer", small.PeerResponses, large.PeerResponses},
		{"Objects held for read repair", small.Repairs, large.Repairs},
		{"Objects in transfers from peers", small.Transfers, large.Transfers},
	}

	for _, row := range rows {
		want := fmt.Sprintf("| %s | %d to %d MiB", row.name, row.least/mib, row.most/mib)
		if !strings.Contains(string(page), want) {
			t.Errorf("%s has no row that starts with %q", path, want)
		}
	}
}
