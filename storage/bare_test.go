package storage

import (
	"log/slog"
	"reflect"
	"testing"

	"cartwheel/storage/storagetest"
)

// TestBareIsSizedAlike checks that the bare Badger, to which benchmarks compare the store, has the
// store's options.
func TestBareIsSizedAlike(t *testing.T) {
	cfg := Config{Dir: "dir"}.WithDefaults()
	want := badgerOptions(cfg, badgerLogger{slog.New(slog.DiscardHandler), nil})
	got := storagetest.BareOptions("dir")
	want.Logger, got.Logger = nil, nil
	if !reflect.DeepEqual(got, want) {
		t.Errorf("a bare store has the options\n%+v\na store has\n%+v", got, want)
	}
}
