package transfer

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

func TestBatchRoundTrip(t *testing.T) {
	items := itemsOf(20, 100)
	items[3].N, items[4].Name = 0, strings.Repeat("n", 4096)
	b := encodeBatch(42, items, 0)
	version, got, err := decodeBatch(b)
	if err != nil || version != 42 || len(got) != len(items) {
		t.Fatalf("version %d, %d items, %v", version, len(got), err)
	}
	for i := range items {
		if got[i].Partition != items[i].Partition || got[i].N != items[i].N || got[i].Name != items[i].Name ||
			!got[i].Object.Equal(items[i].Object) {
			t.Errorf("item %d: got %+v, want %+v", i, got[i], items[i])
		}
	}
	for n := range b {
		if _, _, err := decodeBatch(b[:n]); !errors.Is(err, ErrMalformed) {
			t.Fatalf("the first %d bytes of a batch: %v", n, err)
		}
	}
	for _, bad := range [][]byte{append(bytes.Clone(b), 0), encodeBatch(1, nil, 0), append([]byte{2}, b[1:]...)} {
		if _, _, err := decodeBatch(bad); !errors.Is(err, ErrMalformed) {
			t.Errorf("a corrupt batch: %v", err)
		}
	}
}

func TestItemsAreSplitIntoBatches(t *testing.T) {
	longtest.Heavy(t)
	for _, c := range []struct {
		name        string
		items, size int
		want        []int
	}{
		{"small ones by number", 600, 10, []int{256, 256, 88}},
		{"1 KiB by bytes", 500, 1024, []int{235, 235, 30}},
		{"half a batch each", 3, 128 << 10, []int{1, 1, 1}},
		{"larger than a batch", 2, 1 << 20, []int{1, 1}},
		{"one", 1, 0, []int{1}},
	} {
		items := itemsOf(c.items, c.size)
		var got []int
		for len(items) > 0 {
			n, size := nextBatch(items)
			b := encodeBatch(1<<63, items[:n], size)
			if len(b) > size || n > 1 && len(b) > MaxBatchBytes {
				t.Errorf("%s: %d items take %d bytes, at most %d were expected", c.name, n, len(b), size)
			}
			got, items = append(got, n), items[n:]
		}
		if len(got) != len(c.want) || got[len(got)-1] > 256 ||
			(c.name != "1 KiB by bytes" && !reflect.DeepEqual(got, c.want)) {
			t.Errorf("%s: cut into %v, want about %v", c.name, got, c.want)
		}
	}
}

func TestResponseRoundTrip(t *testing.T) {
	for _, a := range []response{
		{items: []outcome{itemStored, itemRefused, itemFailed}, version: 9, text: "why"},
		{status: batchBusy, pause: 1500 * time.Millisecond, items: []outcome{}},
		{status: batchWrongRing, version: 1 << 63, text: strings.Repeat("x", maxText), items: []outcome{}},
	} {
		got, err := decodeResponse(a.encode(), len(a.items))
		if err != nil || !reflect.DeepEqual(got, a) {
			t.Errorf("got %+v, %v, want %+v", got, err, a)
		}
		if _, err := decodeResponse(a.encode(), len(a.items)+1); a.status == batchAccepted && !errors.Is(err, ErrMalformed) {
			t.Errorf("a response for one item less: %v", err)
		}
	}
	long := response{pause: time.Hour, text: strings.Repeat("y", 9999)}
	if got, err := decodeResponse(long.encode(), 0); err != nil || got.pause != maxPause || len(got.text) != maxText {
		t.Errorf("what is too long is cut: %v, %v, %d", err, got.pause, len(got.text))
	}
	if got, _ := decodeResponse(response{pause: time.Microsecond}.encode(), 0); got.pause != time.Millisecond {
		t.Errorf("a short pause became %v", got.pause)
	}
}

// FuzzBatch checks that decoding never panics, and that a decoded batch encodes to the same bytes.
func FuzzBatch(f *testing.F) {
	f.Add(encodeBatch(7, itemsOf(3, 5), 0))
	f.Add(encodeBatch(0, itemsOf(1, 0), 0))
	f.Add([]byte{formatVersion, 1, 0xff, 0x01})
	f.Fuzz(func(t *testing.T, b []byte) {
		version, items, err := decodeBatch(b)
		if err != nil {
			if !errors.Is(err, ErrMalformed) || items != nil {
				t.Fatalf("%d items, %v", len(items), err)
			}
			return
		}
		if again := encodeBatch(version, items, 0); !bytes.Equal(again, b) {
			t.Fatalf("%x encodes as %x", b, again)
		}
	})
}

// FuzzResponse is like FuzzBatch for responses. It also checks that there is exactly one outcome
// per item sent.
func FuzzResponse(f *testing.F) {
	f.Add(response{items: []outcome{itemStored, itemRefused}, version: 3, text: "t"}.encode(), uint8(2))
	f.Add(response{status: batchBusy, pause: time.Second}.encode(), uint8(0))
	f.Fuzz(func(t *testing.T, b []byte, items uint8) {
		a, err := decodeResponse(b, int(items))
		if err != nil {
			if !errors.Is(err, ErrMalformed) || a.items != nil {
				t.Fatalf("%+v, %v", a, err)
			}
			return
		}
		if a.status == batchAccepted && len(a.items) != int(items) || a.status != batchAccepted && len(a.items) != 0 {
			t.Fatalf("%d outcomes for %d items", len(a.items), items)
		}
		if !bytes.Equal(a.encode(), b) {
			t.Fatalf("%x encodes as %x", b, a.encode())
		}
	})
}
