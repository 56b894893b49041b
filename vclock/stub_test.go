package vclock

import (
	"bytes"
	"testing"
)

// overwrittenRecord returns a record that three replicas have overwritten in turn, once a minute and with request ids.
func overwrittenRecord(writes int) (r Record) {
	actors := []*Actors{NewActors(1 << 60), NewActors(1 << 61), NewActors(1 << 62)}
	var own [3]Actor
	for i := range writes {
		r.Actor = own[i%3]
		r = r.Put(Write{
			Context: r.Object.Context(), RequestID: RequestID{1, byte(i)}, Time: Time(1_800_000_000_000+60_000*i) << counterBits,
			Expiry: 5, ContentType: "text/plain", Value: []byte{byte(i)},
		}, actors[i%3])
		own[i%3] = r.Actor
	}
	return r
}

func TestStubReplacesLikeItsObject(t *testing.T) {
	for _, writes := range []int{1, 2, 30} {
		r := overwrittenRecord(writes)
		encoded := r.Object.AppendStub(nil, 7)
		stub, err := DecodeStub(encoded)
		if err != nil || !stub.IsStub() || r.Object.IsStub() {
			t.Fatal(stub, err)
		}
		if hash, _ := stub.Siblings[0].StubHash(); hash != 7 || stub.Digest() != r.Object.Digest() || !stub.Context().Equal(r.Object.Context()) {
			t.Errorf("the stub %+v differs from %+v", stub, r.Object)
		}
		w := Write{TakeLocal: true, Value: []byte("new")}
		if got, want := (Record{Object: stub}).Put(w, NewActors(9)), (Record{Object: r.Object}).Put(w, NewActors(9)); !got.Object.Equal(want.Object) {
			t.Errorf("a put gives %+v, want %+v", got, want)
		}
		t.Logf("after %d writes, the stub has %d bytes, and the object %d", writes, len(encoded), r.Object.Size())
		if len(encoded) > 320 {
			t.Error("the stub is too large")
		}
	}
}

func TestStubIsNoObject(t *testing.T) {
	encoded := overwrittenRecord(2).Object.AppendStub(nil, 0)
	if o, err := DecodeObject(encoded); err == nil {
		t.Errorf("a stub was decoded as %+v", o)
	}
	stub, err := DecodeStub(encoded)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if recover() == nil {
			t.Error("a stub was encoded as an object")
		}
	}()
	stub.Append(nil)
}

func FuzzDecodeStub(f *testing.F) {
	f.Add(overwrittenRecord(4).Object.AppendStub(nil, 7))
	f.Add(overwrittenRecord(1).Object.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if stub, err := DecodeStub(b); err == nil {
			if hash, _ := stub.Siblings[0].StubHash(); !bytes.Equal(stub.AppendStub(nil, hash), b) {
				t.Errorf("the stub %+v has two encodings", stub)
			}
		}
	})
}
