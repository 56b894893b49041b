package recovery

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newTestQuarantine(t *testing.T) *Quarantine {
	r, err := ring.New(ring.Document{
		Cluster: "c", Version: 1, Partitions: 16, N: 1, Tokens: 1,
		Members: []ring.Member{{UUID: "n1", Name: "n1", Weight: 1, Status: ring.StatusMember}},
	})
	must(t, err)
	return NewQuarantine(t.TempDir(), func() *cluster.View { return &cluster.View{Ring: r} }, slog.New(slog.DiscardHandler))
}

// itemWith returns an item with one sibling for each value.
func itemWith(values ...string) cluster.Item {
	var record vclock.Record
	actors := vclock.NewActors(1)
	for _, value := range values {
		record = record.Put(vclock.Write{Value: []byte(value)}, actors)
	}
	return cluster.Item{Name: ring.Key{Bucket: "b", Key: values[0]}.Name(), Object: record.Object}
}

// wantRestored checks the values that result if the current archive is merged into stored.
func wantRestored(t *testing.T, q *Quarantine, stored vclock.Object, want ...string) {
	t.Helper()
	data, err := os.ReadFile(q.path)
	must(t, err)
	reader, err := archive.NewReader(bytes.NewReader(data))
	must(t, err)

	var codec archive.Codec
	must(t, reader.Blocks(func(b archive.Block) error {
		entries, err := codec.Unpack(b)
		for _, e := range entries {
			stored, _ = vclock.Merge(stored, e.Object)
		}
		return err
	}))

	var values []string
	for _, sibling := range stored.Siblings {
		values = append(values, string(sibling.Value))
	}
	slices.Sort(values)
	if !slices.Equal(values, want) {
		t.Errorf("a restore results in %q, want %q", values, want)
	}
}

func TestQuarantinedValuesCanBeRestoredBesideTheRemainingSiblings(t *testing.T) {
	q := newTestQuarantine(t)
	item := itemWith("a", "b", "kept")
	stored := vclock.Object{Clock: item.Object.Clock, Siblings: item.Object.Siblings[2:]}
	item.Object.Siblings = item.Object.Siblings[:2]
	must(t, q.Add([]cluster.Item{item}))
	wantRestored(t, q, stored, "a", "b", "kept")

	must(t, q.Add([]cluster.Item{itemWith("c"), itemWith("d")}))
	must(t, q.Add([]cluster.Item{itemWith("e")}))
	wantRestored(t, q, stored, "a", "b", "c", "d", "e", "kept")
}

func TestQuarantineReportsAFailureAndStartsANewArchive(t *testing.T) {
	q := newTestQuarantine(t)
	dir := filepath.Join(q.dataDir, QuarantineDir)
	must(t, os.WriteFile(dir, nil, 0o600))
	if q.Add([]cluster.Item{itemWith("a")}) == nil {
		t.Error("Add succeeds although the directory cannot be created")
	}
	must(t, os.Remove(dir))
	must(t, q.Add([]cluster.Item{itemWith("a")}))

	must(t, os.Remove(q.path))
	must(t, os.Mkdir(q.path, 0o700))
	if q.Add([]cluster.Item{itemWith("b")}) == nil {
		t.Error("Add succeeds although the archive cannot be opened")
	}
	must(t, q.Add([]cluster.Item{itemWith("b")}))
	wantRestored(t, q, vclock.Object{}, "b")

	if q.Add([]cluster.Item{{Name: "invalid"}}) == nil {
		t.Error("Add succeeds although the archive has rejected the item")
	}
	must(t, q.Add([]cluster.Item{itemWith("b")}))

	must(t, os.RemoveAll(dir)) // An operator has inspected the archives.
	must(t, q.Add([]cluster.Item{itemWith("c")}))
	wantRestored(t, q, vclock.Object{}, "c")
}

// The null device accepts every write, but Linux refuses to sync it.
func TestQuarantineFailsUnlessTheArchiveIsSynced(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	must(t, err)
	defer null.Close()
	canSync := null.Sync() == nil

	q := newTestQuarantine(t)
	must(t, q.Add([]cluster.Item{itemWith("a")}))
	must(t, os.Remove(q.path))
	must(t, os.Symlink(os.DevNull, q.path))
	if q.Add([]cluster.Item{itemWith("b")}) == nil && !canSync {
		t.Error("Add succeeds although the archive cannot be synced")
	}
}
