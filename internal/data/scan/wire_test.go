package scan

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"strings"
	"testing"
)

func sampleRequest() request {
	return request{
		mode: keysSorted, ringVersion: 7, nVal: 3, typ: "default", bucket: "b", prefix: "p", start: "q", from: "pq\x00",
		pageBytes: 4096, maxNames: 10, partitions: []uint16{0, 3, 65535},
	}
}

func TestRequestFormat(t *testing.T) {
	const body = "\x00\x07\x03\x80\x20\x0a\x07default\x01b\x01p\x01q\x03pq\x00\x03\x00\x03\xff\xff\x03"
	for scanTime, head := range map[int64][]byte{1: {2, 1, byte(keysSorted)}, 300: {2, 0xac, 2, byte(keysSorted)}} {
		q := sampleRequest()
		q.scanTime = scanTime
		want := append(head, body...)
		if got := q.encode(); !bytes.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got, err := decodeRequest(want); err != nil || !reflect.DeepEqual(got, q) {
			t.Errorf("%q is decoded as %+v with the error %v", want, got, err)
		}
	}
}

// FuzzRequest checks that decodeRequest accepts only the canonical encoding.
func FuzzRequest(f *testing.F) {
	q := sampleRequest()
	f.Add(q.encode())
	q.mode, q.bucket, q.maxNames = bucketNames, "", 0
	f.Add(q.encode())
	q.hintsFor = "uuid-01"
	f.Add(q.encode())
	q.scanTime = 1 << 40
	f.Add(q.encode())
	f.Add([]byte{formatVersion, byte(countKeys), 0x80, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := decodeRequest(b)
		if err != nil {
			return
		}

		// Only [cluster.PreviousRelease] sets the flag after the format, the scan time and the mode, which is ignored.
		_, timeBytes := binary.Uvarint(b[1:])
		want := bytes.Clone(b)
		want[1+timeBytes+1] = 0
		if !bytes.Equal(q.encode(), want) {
			t.Errorf("decoded %x, encoded %x", b, q.encode())
		}
	})
}

// FuzzResponse checks that an accepted response is canonical and lets the listing make progress.
func FuzzResponse(f *testing.F) {
	for _, m := range []mode{keysSequential, keysSorted, countKeys} {
		for _, a := range []response{
			{from: "pz", count: 2, names: []byte("\x02pq\x02pr")}, {finished: 3}, {finished: 1, from: "x"},
			{refused: []refusal{{0, "why"}, {2, ""}}}, {status: statusBusy}, {status: statusRefused, reason: "another ring"},
		} {
			f.Add(byte(m), a.encode())
		}
	}
	f.Fuzz(func(t *testing.T, m byte, b []byte) {
		q := sampleRequest()
		q.mode = mode(m % byte(numModes))
		a, err := decodeResponse(b, &q)
		if err != nil {
			return
		}
		a.names = []byte(a.decodedNames)
		if again := a.encode(); !bytes.Equal(again, b) {
			// Only reasons may change, because encode removes invalid UTF-8 from them.
			if a.reason = ""; strings.ToValidUTF8(string(b), "") == string(b) {
				t.Errorf("decoded %x, encoded %x", b, again)
			}
		}
		if a.status == statusOK && len(a.refused) == 0 && a.finished == 0 && a.from <= q.from {
			t.Errorf("%+v makes no progress", a)
		}
		for rest, ok := a.decodedNames, true; rest != ""; {
			if _, rest, ok = cutName(rest); !ok {
				t.Fatalf("names %x", a.decodedNames)
			}
		}
	})
}

// The decoder rejects a response that would make a listing endless, unsorted or wrong.
func TestInvalidResponsesAreRejected(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what string
		mode mode
		a    response
	}{
		{"no progress", keysSorted, response{from: "pq\x00"}},
		{"backwards", keysSequential, response{from: "a"}},
		{"merged page finishes only some partitions", keysSorted, response{finished: 1, from: "z"}},
		{"finished with a bound", keysSequential, response{finished: 3, from: "z"}},
		{"out of order", keysSorted, response{from: "z", count: 2, names: []byte("\x02ps\x02pr")}},
		{"twice", keysSorted, response{from: "z", count: 2, names: []byte("\x02ps\x02ps")}},
		{"below the bound", keysSorted, response{from: "z", count: 1, names: []byte("\x01a")}},
		{"beyond the bound", keysSorted, response{from: "ps", count: 1, names: []byte("\x02ps")}},
		{"miscounted", keysSequential, response{finished: 3, count: 2, names: []byte("\x01a")}},
		{"cut short", keysSequential, response{finished: 3, count: 1, names: []byte("\x02a")}},
		{"counted names", countKeys, response{finished: 3, count: 1, names: []byte("\x01a")}},
		{"refused with names", keysSequential, response{refused: []refusal{{0, ""}}, count: 1, names: []byte("\x01a")}},
		{"busy with finished partitions", keysSequential, response{status: statusBusy, finished: 3}},
		{"too many finished partitions", keysSequential, response{finished: 4}},
		{"refused twice", keysSequential, response{refused: []refusal{{1, ""}, {1, ""}}}},
		{"too large", keysSequential, response{finished: 3, count: 1, names: make([]byte, maxResponseBytes)}},
	} {
		q := sampleRequest()
		q.mode = c.mode
		if a, err := decodeResponse(c.a.encode(), &q); err == nil {
			t.Errorf("%s: %+v", c.what, a)
		}
	}
}
