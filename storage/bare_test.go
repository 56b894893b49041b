package storage

import (
	"reflect"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/storagetest"
)

// The benchmarks compare the store with Bare, so both must use the same Badger options.
func TestBareUsesTheStoresOptions(t *testing.T) {
	dir := t.TempDir()
	var want badger.Options
	h := defaultHooks()
	h.Options = func(o *badger.Options) {
		want = *o
	}
	s, err := open(Config{Dir: dir}, h)
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	got := storagetest.BareOptions(dir)
	want.Logger, got.Logger = nil, nil
	if !reflect.DeepEqual(got, want) {
		t.Errorf("a bare store has the options\n%+v\na store has\n%+v", got, want)
	}
}
