package storagetest

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"
)

// The baseline must be a correct store. With concurrent writers, each key's last acknowledged value
// is readable immediately and after reopening.
func TestBare(t *testing.T) {
	dir := t.TempDir()
	b, err := OpenBare(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	const writers, rounds, each = 32, 5, 8
	key := func(writer, k int) []byte { return fmt.Appendf(nil, "key-%d-%d", writer, k) }
	value := func(writer, k, round int) []byte {
		return bytes.Repeat(fmt.Appendf(nil, "%d,%d,%d;", writer, k, round), 100)
	}
	var running sync.WaitGroup
	for w := range writers {
		running.Go(func() {
			for round := range rounds {
				for k := range each {
					done := make(chan error, 1)
					b.Put(key(w, k), value(w, k, round), func(err error) { done <- err })
					select {
					case err := <-done:
						if err != nil {
							t.Error(err)
							return
						}
					case <-time.After(2 * time.Minute):
						t.Errorf("the write of %s has not completed", key(w, k))
						return
					}
					if got, err := b.Get(key(w, k)); err != nil || !bytes.Equal(got, value(w, k, round)) {
						t.Errorf("%s is %.20q, %v, want that of round %d", key(w, k), got, err, round)
						return
					}
				}
			}
		})
	}
	running.Wait()
	if batches := b.db.MaxVersion(); batches >= writers*rounds*each {
		t.Errorf("%d writes in %d batches, want several in a batch", writers*rounds*each, batches)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if b, err = OpenBare(dir, 0); err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for w := range writers {
		for k := range each {
			if got, err := b.Get(key(w, k)); err != nil || !bytes.Equal(got, value(w, k, rounds-1)) {
				t.Fatalf("opened again, %s is %.20q, %v", key(w, k), got, err)
			}
		}
	}
	if got, err := b.Get([]byte("another")); got != nil || err != nil {
		t.Errorf("a key that was never written is %q, %v", got, err)
	}
}

// When a write is acknowledged, no page of the log is dirty.
func TestBareSyncs(t *testing.T) {
	dir := t.TempDir()
	b, err := OpenBare(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for i := range 20 {
		done := make(chan error, 1)
		b.Put(fmt.Appendf(nil, "key-%d", i), make([]byte, 1024), func(err error) { done <- err })
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	n, err := Unsynced(dir)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		t.Skip("what is dirty cannot be told here: ", err)
	case err != nil:
		t.Fatal(err)
	case n != 0:
		t.Errorf("%d bytes of acknowledged writes are not on the disk", n)
	}
}

func TestBareRejectsWritesAfterClose(t *testing.T) {
	b, err := OpenBare(t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if err := b.Close(); err != nil {
		t.Errorf("closed again: %v", err)
	}
	var got []error
	b.Put([]byte("key"), nil, func(err error) { got = append(got, err) })
	if len(got) != 1 || !errors.Is(got[0], errBareClosed) {
		t.Errorf("a write after the end got %v", got)
	}
}
