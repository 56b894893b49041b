package storage

import (
	"log/slog"
	"reflect"
	"testing"

	"cartwheel/storage/storagetest"
)

// The benchmarks compare the store with Bare, so both must use the same Badger options.
func TestBareUsesTheStoresOptions(t *testing.T) {
	cfg := Config{Dir: "dir"}.WithDefaults()
	want := badgerOptions(cfg, badgerLogger{slog.New(slog.DiscardHandler), nil})
	got := storagetest.BareOptions("dir")
	want.Logger, got.Logger = nil, nil
	if !reflect.DeepEqual(got, want) {
		t.Errorf("a bare store has the options\n%+v\na store has\n%+v", got, want)
	}
}
