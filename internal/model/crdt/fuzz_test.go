package crdt

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"

	"cartwheel/vclock"
)

// wantReadable checks that the record decodes completely, and that its value is valid JSON.
func (r *testReplica) wantReadable() {
	r.t.Helper()
	r.state()
	if text := jsonOf(r.read()); !json.Valid([]byte(text)) {
		r.t.Fatalf("the value is not valid JSON: %q", text)
	}
}

// wantDeletable checks that a delete succeeds. A forged state can claim updates that the record's clock lacks, and the
// refusal of a context then advises a delete without one.
func (r *testReplica) wantDeletable() {
	r.t.Helper()
	applied, err := r.applyUpdate(newUpdate(r.t, r.typ, deleteKey, withContext(r.clock())))
	if errors.Is(err, ErrOldContext) {
		r.apply(deleteKey)
	} else if !applied || err != nil {
		r.t.Fatalf("the delete: applied is %t, and the error is %v", applied, err)
	}
}

var fuzzedOperations = map[Type][]string{
	Counter: {`1`, `-4611686018427387904`},
	Set:     {`{"add":"a","remove":"ab"}`},
	GSet:    {`{"add":"a"}`},
	Map:     {`{"update":{"a_counter":1,"a_flag":"disable","_register":"x","a_set":{"add":"a"}},"remove":["a_map","ab_counter"]}`},
	HLL:     {`{"add":"a"}`},
}

// In an ordinary bucket, a client can store any bytes under the content type of a data type.
func FuzzState(f *testing.F) {
	for i, typ := range allTypes {
		states := reachableStates(f, typ, 1)
		for n := 1; n < len(states); n += 4 {
			f.Add(uint8(i), states[n-1], states[n])
		}
	}
	f.Fuzz(func(t *testing.T, typeIndex uint8, first, second []byte) {
		typ := allTypes[int(typeIndex)%len(allTypes)]
		source, r := newReplica(t, typ, 1), newReplica(t, typ, 2)
		var context vclock.Clock
		for _, encoded := range [][]byte{first, second} {
			source.put(vclock.Write{ContentType: typ.ContentType(), Value: encoded})
			r.merge(source)
			HasIdempotencyKey(r.record.Object)
			HasRequest(r.record.Object, requestID(1))
			if v, err := Read(typ, r.record.Object, r.now); err == nil && !json.Valid([]byte(jsonOf(v))) {
				t.Fatalf("the value is not valid JSON: %q", jsonOf(v))
			}
			s, err := decodeState(encoded, typ, allSections)
			if err != nil {
				r.wantRejected(ErrWrongType, "cannot be decoded", fuzzedOperations[typ][0])
				r.wantDeletable()
				return
			}
			if again := s.encode(); !bytes.Equal(mustDecode(t, typ, again).encode(), again) {
				t.Fatalf("the encoding is not stable: %x", again)
			}
			if r.wantReadable(); context == nil {
				context = s.clock
			}
		}
		if v := r.read(); v.Exists() {
			mustDecode(t, typ, v.Encode())
			if op, err := v.AsOperation(); err == nil {
				tryUpdate(newReplica(t, typ, 3), &Update{Operation: op})
			}
		}
		for _, body := range append([]string{deleteKey}, fuzzedOperations[typ]...) {
			for _, options := range [][]option{{withID(1)}, {withContext(context)}} {
				attempt := *r
				tryUpdate(&attempt, newUpdate(t, typ, body, options...))
			}
		}
	})
}

// tryUpdate applies an update that may be rejected with one of the documented errors.
func tryUpdate(r *testReplica, u *Update) {
	_, err := r.applyUpdate(u)
	if _, documented := errors.AsType[*clientError](err); err != nil && !documented {
		r.t.Fatalf("an unexpected error: %v", err)
	}
	r.wantReadable()
}

func FuzzParseOperation(f *testing.F) {
	for _, c := range validOperations {
		f.Add(uint8(c.typ-1), []byte(c.body))
	}
	for _, c := range invalidOperations {
		f.Add(uint8(c.typ-1), []byte(c.bodies[len(c.bodies)/2]))
	}
	f.Add(uint8(HLL-1), []byte(`{"merge":"BAE="}`))
	f.Fuzz(func(t *testing.T, typeIndex uint8, body []byte) {
		typ := allTypes[int(typeIndex)%len(allTypes)]
		op, _, err := ParseOperation(typ, body)
		if err != nil {
			if !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrTooLarge) {
				t.Fatalf("an unexpected error: %v", err)
			}
			return
		}
		// The node to which an operation is forwarded parses its source again.
		if again, _, err := ParseOperation(typ, op.Source()); err != nil || again.checksum != op.checksum || op.IsDelete() {
			t.Fatalf("the source gives another operation, or the operation is a delete; the error is %v", err)
		}
		r := newReplica(t, typ, 1)
		tryUpdate(r, &Update{Operation: op, HasContext: true})
		tryUpdate(r, &Update{Operation: op})
	})
}
