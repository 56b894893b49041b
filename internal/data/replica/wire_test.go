package replica

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

var target = quorum.Target{Name: ring.Key{Bucket: "b", Key: "k"}.Name(), Partition: 65535, N: 3, Ring: 4}

// fallbackTarget returns t as a target that addresses the hint for owner.
func fallbackTarget(t quorum.Target, owner string) quorum.Target {
	t.For = owner
	return t
}

func TestReadRoundTrip(t *testing.T) {
	q, err := decodeRead(encodeRead(quorum.Read{Target: fallbackTarget(target, "o"), Owners: []string{"o"}}), 4)
	if err != nil || q.Target != fallbackTarget(target, "o") || q.Owners != nil {
		t.Errorf("for an owner: %+v, %v", q, err)
	}
	for i := range 8 {
		digest, asked, applied := i&1 != 0, i&2 != 0, i&6 == 6
		var id vclock.RequestID
		if asked {
			id[15] = 1
		}
		q, err := decodeRead(encodeRead(quorum.Read{Target: target, Digest: digest, Did: id}), 4)
		if err != nil || q.Target != target || q.Digest != digest || q.Did != id {
			t.Errorf("request: %+v, %v", q, err)
		}
		for _, o := range []vclock.Object{{}, newObject("a"), newObject("a", "b")} {
			want := quorum.ReadReply{Object: o, Missing: o.Missing(), Did: applied, Digest: o.Digest()}
			got, err := decodeReadReply(transport.Join(encodeReadReply(want, digest, asked)), digest, asked)
			if err != nil || got.Digest != want.Digest || got.Missing != want.Missing || got.Did != applied {
				t.Errorf("digest=%v: %+v, %v; want %+v", digest, got, err, want)
			}
			if !digest && !got.Object.Equal(o) {
				t.Errorf("object %+v, want %+v", got.Object, o)
			}
		}
	}
}

// The check for a stale store sees a request before its pieces are joined.
func TestPartitionOfMergeWithTail(t *testing.T) {
	o := newObject(strings.Repeat("v", minSharedValue))
	var req transport.Request
	req.Payload, req.Tail = encodeMerge(target, o, o.Size())
	if got, err := PartitionOf(req); got != target.Partition || err != nil || len(req.Tail) == 0 {
		t.Errorf("partition %d, %v, with a tail of %d pieces", got, err, len(req.Tail))
	}
}

func TestMergeRoundTrip(t *testing.T) {
	o := newObject("a", strings.Repeat("v", minSharedValue), "b")
	for _, want := range []quorum.Target{target, fallbackTarget(target, "o")} {
		m, err := decodeMerge(mergePayload(want, o), 4)
		if err != nil || m.Target != want || !m.Object.Equal(o) {
			t.Errorf("%+v, %v", m, err)
		}
	}
}

func newForwardedPut() quorum.PutRequest {
	return quorum.PutRequest{
		Key: ring.Key{Type: "default", Bucket: "b", Key: "k"}, Context: newObject("x", "y").Clock,
		RequestID: vclock.RequestID{1, 2}, ContentType: "a/b", Meta: []vclock.Pair{{Name: "n", Value: "v"}},
		Value: []byte("hello"), Expiry: 9, ReturnBody: true,
		Options: quorum.Options{N: 3, R: quorum.LevelAll, PR: 1, W: quorum.LevelQuorum, PW: 2, DW: 3, NodeConfirms: 0,
			NotFoundOK: true, BasicQuorum: true, RepairBefore: true, Sloppy: true, Lossy: true, Timeout: time.Second},
	}
}

func TestForwardRoundTrip(t *testing.T) {
	tombstone := newForwardedPut()
	tombstone.Deleted, tombstone.Value, tombstone.Meta, tombstone.Context = true, []byte{}, nil, nil
	strict := newForwardedPut()
	strict.Sloppy = false
	local := newForwardedPut()
	local.R, local.W, local.Zone = quorum.LevelEachQuorum, quorum.LevelLocalQuorum, "east"
	if encodeLevel(local.W) != 1<<31+2 || encodeLevel(local.R) != 1<<31+3 {
		t.Error("the codes of the levels with zones have changed")
	}
	perZone, preferred := newForwardedPut(), newForwardedPut()
	perZone.Zone, preferred.Zone, preferred.PreferLocal = "east", "west", true
	repeat := newForwardedPut()
	repeat.IsRepeat = true
	timed := repeat
	timed.Since = 1_800_000_000_000
	wanting := newForwardedPut()
	wanting.WantedR = quorum.LevelEachQuorum
	wanting.WantedW = 3
	for _, p := range []quorum.PutRequest{newForwardedPut(), tombstone, strict, local, perZone, preferred, repeat, timed, wanting} {
		for _, want := range []bool{false, true} {
			got, asFallback, err := decodeForward(transport.Join(encodeForward(&p, want)), time.Second)
			if err != nil || !reflect.DeepEqual(got, p) || asFallback != want {
				t.Errorf("got  %+v, %v, %v\nwant %+v, %v", got, asFallback, err, p, want)
			}
		}
	}
}

// No node sends these flags without a zone, and such a put would have two encodings.
func TestForwardNeedsTheZoneThatItsFlagsAnnounce(t *testing.T) {
	put := newForwardedPut()
	put.Zone, put.ReturnBody = "east", false
	message := transport.Join(encodeForward(&put, false))
	flagsAndZone := appendZoneAndFlags(nil, &put)

	for name, withoutZone := range map[string][]byte{
		"a preference without a zone":     {flagPreferLocal},
		"an empty zone":                   {flagZoneFollows, 0},
		"a preference with an empty zone": {flagPreferLocal | flagZoneFollows, 0},
	} {
		changed := bytes.Replace(message, flagsAndZone, withoutZone, 1)

		_, _, err := decodeForward(changed, time.Second)
		if !errors.Is(err, errMalformed) || !strings.Contains(err.Error(), "no zone") {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestResultRoundTrip(t *testing.T) {
	receipt := quorum.Receipt{Replicas: 3, Primaries: 2, Fallbacks: 1, Durable: 2, N: 3, Ring: 17, Lossy: true}
	o := newObject("a")
	for _, body := range []bool{true, false} {
		got, err, malformed := decodeResult(transport.Join(encodeResult(quorum.PutResult{Object: o, Receipt: receipt}, nil, body)))
		if err != nil || malformed != nil || got.Receipt != receipt || got.Object.Missing() == body {
			t.Errorf("body=%v: %+v, %v, %v", body, got, err, malformed)
		}
	}
	for _, want := range []error{
		quorum.ErrTimeout, quorum.ErrNotReady, quorum.ErrOverloaded, quorum.ErrClosed,
		&quorum.UnsatisfiedError{Level: "PW", Got: 1, Want: 2, Written: true, Receipt: receipt},
		&quorum.UnsatisfiedError{Level: "W", Want: 2, Receipt: quorum.Receipt{Lossy: true, Zones: "east:3,west:0"}},
		&quorum.UnsatisfiedError{Level: "DW", Want: 1, Receipt: receipt, Causes: []error{
			&quorum.RefusedError{Reason: quorum.StorageDown, Text: "the disk is full"},
			&quorum.RefusedError{Reason: quorum.Unreachable, Text: "gone"},
		}},
		&quorum.LevelError{Level: "w", Value: 7, N: 3},
		&quorum.RefusedError{Reason: quorum.TooManySiblings, Text: "too many"},
		&quorum.RefusedError{Reason: quorum.Recovering, Text: "recovering"},
		&quorum.RefusedError{Reason: quorum.HintsFull, Text: "full"},
		&quorum.RefusedError{Reason: quorum.RequestIDReused, Text: "other"},
	} {
		_, got, malformed := decodeResult(transport.Join(encodeResult(quorum.PutResult{}, want, true)))
		if malformed != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v (%v), want %#v", got, malformed, want)
		}
	}
	_, got, malformed := decodeResult(transport.Join(encodeResult(quorum.PutResult{}, errors.New("odd"), true)))
	if e, ok := errors.AsType[*quorum.RefusedError](got); malformed != nil || !ok || e.Reason != quorum.Failed ||
		e.Text != "odd" {
		t.Errorf("an error without a form of its own: %#v (%v)", got, malformed)
	}
}

// The decoders never panic, and accept only what the encoders produce.
func FuzzDecoders(f *testing.F) {
	p, o := newForwardedPut(), newObject("a")
	f.Add(encodeRead(quorum.Read{Target: target}))
	f.Add(encodeRead(quorum.Read{Target: target, AllowStub: true}))
	f.Add(o.AppendStub(nil, 7))
	f.Add(mergePayload(target, o))
	f.Add(transport.Join(encodeForward(&p, false)))
	f.Add(transport.Join(encodeForward(&p, true)))
	f.Add(encodeRead(quorum.Read{Target: fallbackTarget(target, "o")}))
	f.Add(transport.Join(encodeResult(quorum.PutResult{Object: o}, nil, true)))
	f.Add(transport.Join(encodeResult(quorum.PutResult{}, &quorum.UnsatisfiedError{Level: "W"}, true)))
	f.Add(transport.Join(encodeResult(quorum.PutResult{}, quorum.ErrTimeout, true)))
	f.Add(transport.Join(encodeReadReply(quorum.ReadReply{Object: o}, false, false)))
	f.Add(transport.Join(encodeReadReply(quorum.ReadReply{Did: true, Digest: 7}, true, true)))
	f.Add(encodeRead(quorum.Read{Target: target, Digest: true, Did: vclock.RequestID{1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		again := func(name string, enc []byte) {
			if !bytes.Equal(enc, b) {
				t.Fatalf("two encodings of one %s:\n%x\n%x", name, b, enc)
			}
		}
		if q, err := decodeRead(b, 1); err == nil {
			again("read", encodeRead(q))
		}
		if m, err := decodeMerge(b, 1); err == nil {
			again("merge", mergePayload(m.Target, m.Object))
		}
		if p, asFallback, err := decodeForward(b, time.Second); err == nil {
			again("forward", transport.Join(encodeForward(&p, asFallback)))
		}
		if res, err, malformed := decodeResult(b); malformed == nil && err == nil {
			again("result", transport.Join(encodeResult(res, nil, true)))
		}
		for _, digest := range []bool{true, false} {
			for _, applied := range []bool{true, false} {
				if a, err := decodeReadReply(b, digest, applied); err == nil {
					again("read reply", transport.Join(encodeReadReply(a, digest, applied)))
				}
			}
		}
	})
}

func TestDoubtsAboutARepeatCrossTheWire(t *testing.T) {
	read := quorum.Read{Target: quorum.Target{Name: newForwardedPut().Key.Name()}, Did: vclock.RequestID{1}, Since: 1_800_000_000_000}
	if got, err := decodeRead(encodeRead(read), 0); err != nil || !reflect.DeepEqual(got, read) {
		t.Errorf("got %+v and %v", got, err)
	}

	for _, reply := range []quorum.ReadReply{{}, {Did: true}, {MayHaveForgotten: true}} {
		got, err := decodeReadReply(transport.Join(encodeReadReply(reply, true, true)), true, true)
		if err != nil || !reflect.DeepEqual(got, reply) {
			t.Errorf("got %+v and %v, want %+v", got, err, reply)
		}
	}

	refusal := &quorum.RefusedError{Reason: quorum.Forgotten, Text: "why"}
	if _, got, err := decodeResult(encodeErrorResult(refusal)); err != nil || !reflect.DeepEqual(got, refusal) {
		t.Errorf("got %+v and %v", got, err)
	}
}
