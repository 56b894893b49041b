package crdt

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"cartwheel/vclock"
)

// The values in this file are stored on disk or compared between nodes, so they must never change.

func fromHex(t *testing.T, text string) []byte {
	b, err := hex.DecodeString(strings.Join(strings.Fields(text), ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The bytes follow the layout in codec.go, with one item on each line.
func TestStateFormat(t *testing.T) {
	a, b := vclock.Actor{Run: 0x0102030405060708, Epoch: 1}, vclock.Actor{Run: 0xf0, Epoch: 2}
	dot := func(counter uint64) vclock.Dot { return vclock.Dot{Actor: a, Counter: counter} }
	want := &state{
		typ: Map, clock: vclock.Clock{dot(9)},
		entries: []entry{
			{path(""), dot(9), []byte{}},
			{path("f\xf8"), dot(2), []byte{1}},
			{path("m\xf9"), dot(3), []byte{}},
			{path("m\xf9s\xfb\xf5x"), dot(3), []byte{}},
			{path("n\xf7"), dot(9), share{first: 4, last: 9, total: -3}.encode()},
			{path("r\xfa"), dot(1), []byte("\x00\x00\x00\x00\x00\x01\x00\x02hi")},
		},
		cancelled: []cancellation{{path("n\xf7"), a, 4, 5, 7, false}, {path("n\xf7"), a, 7, 7, -1, true}},
		deferred:  []deferredRemoval{{path("m\xf9"), vclock.Dot{Actor: b, Counter: 6}, 300}},
		ledger: []ledgerEntry{
			{time: 300, dot: dot(9), request: 0x1112131415161718, checksum: 0x21222324, retry: true,
				increments: increment{path("n\xf7"), 2, 7}.appendTo(nil, dot(9))},
			{time: 290, dot: dot(8), request: 1, checksum: 2, lasting: true, increments: []byte{}},
		},
	}
	encoded := fromHex(t, `01 01
		02
			00000000000000f0 02 00
			0102030405060708 01 09
		00000034 06
			00 01 09 00
			0266f8 01 02 0101
			026df9 01 03 00
			066df973fbf578 01 03 00
			026ef7 01 09 020505
			0272fa 01 01 0a00000000000100026869
		00000011 02
			026ef7 01 04 01 0e 00
			026ef7 01 07 00 01 01
		00000008 01
			026df9 00 06 ac02
		00000027 02
			ac02 05 00 1112131415161718 21222324 05026ef70401
			0a 06 01 0000000000000001 00000002 00`)
	if got := want.encode(); !reflect.DeepEqual(got, encoded) {
		t.Fatalf("the encoding is\n%x, want\n%x", got, encoded)
	}
	got := mustDecode(t, Map, encoded)
	if text := jsonOf(Value{Type: Map, state: got}); text != `{"f_flag":true,"m_map":{"s_set":["x"]},"n_counter":-9,"r_register":"hi"}` ||
		!reflect.DeepEqual(got.encode(), encoded) {
		t.Errorf("the state decodes to %s, %+v", text, got)
	}
	for n := range encoded {
		if _, err := decodeState(encoded[:n], Map, allSections); err == nil {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}
	for name, bad := range map[string][]byte{"a later format": append([]byte{2}, encoded[1:]...), "an extra byte": append(encoded, 0)} {
		if _, err := decodeState(bad, Map, allSections); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestLifeStartFormat(t *testing.T) {
	dot := vclock.Dot{Actor: vclock.Actor{Run: 0xf0, Epoch: 2}, Counter: 1}
	s := &state{typ: Set, clock: vclock.Clock{dot}, entries: []entry{{dot: dot}}, since: 300}
	encoded := fromHex(t, `01 00
		02
			0000000000000000 00 00
			00000000000000f0 02 01
		00000005 01
			00 01 01 00
		00000001 00
		00000006 01
			00 00 ac02 00
		00000001 00`)
	if got := s.encode(); !reflect.DeepEqual(got, encoded) {
		t.Fatalf("the encoding is\n%x, want\n%x", got, encoded)
	}
	if got := mustDecode(t, Set, encoded); got.since != 300 || len(got.deferred) != 0 || !got.clock.Equal(s.clock) {
		t.Errorf("the state decodes to %+v", got)
	}
}

// The PreviousRelease must find a valid removal that concerns no real actor, and whose time has passed.
func TestReplacedListsFormat(t *testing.T) {
	dot := vclock.Dot{Actor: vclock.Actor{Run: 0xf0, Epoch: 2}, Counter: 3}
	tea := path(nil).withElement("tea")
	old := []entry{{path: tea, dot: vclock.Dot{Actor: dot.Actor, Counter: 1}}, {path: tea, dot: vclock.Dot{Actor: vclock.Actor{Run: 0xf1, Epoch: 1}, Counter: 9}}}
	var list replacedList
	list.add(old, dot)

	s := &state{typ: Set, clock: vclock.Clock{dot}, entries: []entry{{path: tea, dot: dot}}, ledger: []ledgerEntry{{time: 5, dot: dot, replaced: list.encode()}}}
	encoded := fromHex(t, `01 00
		02
			0000000000000000 00 00
			00000000000000f0 02 03
		00000009 01
			04 f5746561 01 03 00
		00000001 00
		0000001d 01
			18 f5 15 02 e4d1ae61 02 e4d1ae61 00 00000000000000f1 01 09 00
			00 01 00
		00000011 01
			05 04 00 0000000000000000 00000000 00`)
	if got := s.encode(); !reflect.DeepEqual(got, encoded) {
		t.Fatalf("the encoding is\n%x, want\n%x", got, encoded)
	}

	decoded := mustDecode(t, Set, encoded)
	dots, isKnown := decoded.ledger[0].replacedAt(tea)
	if len(decoded.deferred) != 0 || !isKnown || !reflect.DeepEqual(dots, []vclock.Dot{old[0].dot, old[1].dot}) {
		t.Errorf("the state decodes to %+v, with the replaced dots %v", decoded, dots)
	}
}

func TestSiblingFormat(t *testing.T) {
	for number, name := range map[Type]string{1: "counter", 2: "set", 3: "gset", 4: "map", 5: "hll"} {
		r := newReplica(t, number, 1)
		r.apply(deleteKey)
		if s := r.record.Object.Siblings[0]; s.ContentType != "application/riak_"+name || s.Meta[0].Name != "cartwheel:state" {
			t.Errorf("the tombstone of type %d is %+v", number, s)
		}
	}
}

func TestSketchFormat(t *testing.T) {
	for _, c := range []struct {
		precision int
		body, hex string
	}{
		{DefaultPrecision, `{"add_all":["a","b"]}`, "0ec2881ec1c016"},
		{MinPrecision, addAll(0, 100), "041020830831840c30c7104085"},
	} {
		r := newReplica(t, HLL, 1)
		if r.apply(c.body, withPrecision(c.precision)); hex.EncodeToString(r.read().Sketch()) != c.hex {
			t.Errorf("the sketch is %x, want %s", r.read().Sketch(), c.hex)
		}
	}
}

func TestChecksumFormat(t *testing.T) {
	for _, c := range []struct {
		typ  Type
		body string
		want uint32
	}{
		{Counter, `-5`, 0x105f20b2},
		{Counter, deleteKey, 0xca3cd8e1},
		{Set, `{"add_all":["a","b"],"remove_all":["b","c"]}`, 0xd0b1f4f0},
		{GSet, `{"add":"a"}`, 0x8f8160fe},
		{HLL, `{"add_all":["b","a"],"merge":"BAE="}`, 0x7b65112d},
		{Map, `{"update":{"f_flag":"enable","m_map":{"update":{"n_counter":1,"r_register":"x"}}},"remove":"s_set"}`, 0xb6e917f9},
	} {
		if got := newUpdate(t, c.typ, c.body).checksum; got != c.want {
			t.Errorf("%s %s: the checksum is %#08x, want %#08x", c.typ, c.body, got, c.want)
		}
	}
	if Increment(-5).checksum != newUpdate(t, Counter, `{"decrement":5}`).checksum {
		t.Error("Increment and the same operation in JSON have different checksums")
	}
}

func TestRequestHashFormat(t *testing.T) {
	if got := hashRequest(vclock.RequestID([]byte("0123456789abcdef"))); got != 0x5c5b90c34e376d0b || hashRequest(vclock.RequestID{}) != 0 {
		t.Errorf("the hash is %#x", got)
	}
}
