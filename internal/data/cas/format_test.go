package cas

import (
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/internal/testkit/formattest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestJSONFormats(t *testing.T) {
	formattest.Check(t, []formattest.Case{
		{Name: "floor request", Value: floorRequest{Floor: 7}, JSON: `{"floor":7}`},
		{Name: "floor response", Value: floorResponse{Highest: 8}, JSON: `{"highest":8}`},
		{Name: "floor response after data loss", Value: floorResponse{Highest: 8, Unreliable: true}, JSON: `{"highest":8,"unreliable":true}`},
	})
}

type submitMessage struct {
	key     ring.Key
	request register.Request
	timeout time.Duration
}

// A codec encodes and decodes one kind of message. decode returns false for anything but a well-formed message of its kind.
type codec struct {
	encode func(any) []byte
	decode func([]byte) (any, bool)
}

var (
	voteRequestCodec = codec{
		func(v any) []byte { return new(v.(voteRequest)).encode() },
		func(b []byte) (any, bool) { v, err := decodeVoteRequest(b); return v, err == nil },
	}
	voteReplyCodec = codec{
		func(v any) []byte { return encodeVoteReply(v.(storage.VoteResult), nil) },
		func(b []byte) (any, bool) { v, err := decodeVoteReply(b); return v, err == nil },
	}
	submitCodec = codec{
		func(v any) []byte { m := v.(submitMessage); return encodeSubmit(m.key.Name(), &m.request, m.timeout) },
		func(b []byte) (any, bool) {
			key, request, timeout, err := decodeSubmit(b)
			return submitMessage{key, request, timeout}, err == nil
		},
	}
	submitReplyCodec = codec{
		func(v any) []byte { return encodeSubmitReply(v.(Response), nil) },
		func(b []byte) (any, bool) { r, failure := decodeSubmitReply(b); return r, failure == nil },
	}
)

var sampleValue = register.Value{ContentType: "t", Meta: []vclock.Pair{{Name: "n", Value: "v"}}, Body: []byte("body"), Expiry: 300, Time: 9}

// sampleObject has been through the codec, so that its empty fields are deeply equal to those of a decoded object.
var sampleObject, _ = vclock.DecodeObject(register.Placeholder().Append(nil))

// Other releases read these messages, so the bytes must never change.
var messages = []struct {
	name string
	codec
	value any
	hex   string
}{
	{"vote request", voteRequestCodec,
		voteRequest{key: storage.Key{Partition: 5, Name: "k"}, round: 3, known: 4, object: sampleObject},
		"05016b030401010000000000000001808080808080800101010000010000000000000000000000"},
	{"vote reply", voteReplyCodec,
		storage.VoteResult{Granted: true, Replica: register.Replica{Ballot: 2, Promised: 3}, Promise: 4, Object: sampleObject},
		"000102030401010000000000000001808080808080800101010000010000000000000000000000"},
	{"submit", submitCodec,
		submitMessage{ring.Key{Type: "t", Bucket: "b", Key: "k"}, register.Request{
			Kind: register.Put, Value: sampleValue, ID: vclock.RequestID{1, 15: 2}, Stamp: 4, Since: 3, MayBeRepeated: true,
			Conditions: []register.Condition{{Negated: true}, {Versions: []uint64{7, 8}}},
		}, 100},
		"05017401626b640101000000000000000000000000000002040301020100000207080174ac020901016e017604626f6479"},
	{"submit reply", submitReplyCodec,
		Response{
			Result:  register.Result{Outcome: register.Refused, Version: 9, Condition: 7, Value: &sampleValue},
			Receipt: quorum.Receipt{Replicas: 4, Primaries: 4, Durable: 3, N: 5, Ring: 8}, Rounds: 6,
		},
		"000209070604030508010174ac020901016e017604626f6479"},
	{"submit reply for a forgotten request", submitReplyCodec,
		Response{Result: register.Result{Outcome: register.Forgotten, Version: 9, MinStamp: 7}}, "0004090000000000000700"},
}

func TestMessageFormats(t *testing.T) {
	for _, m := range messages {
		t.Run(m.name, func(t *testing.T) {
			b := m.encode(m.value)
			if got := hex.EncodeToString(b); got != m.hex {
				t.Errorf("the encoding has changed:\n got %s\nwant %s", got, m.hex)
			}
			if got, ok := m.decode(b); !ok || !reflect.DeepEqual(got, m.value) {
				t.Errorf("decoded %+v, want %+v", got, m.value)
			}
			for n := range b {
				if _, ok := m.decode(b[:n]); ok {
					t.Errorf("the first %d of %d bytes are accepted", n, len(b))
				}
			}
			if _, ok := m.decode(append(b, 0)); ok {
				t.Error("an extra byte is accepted")
			}
		})
	}
}

func TestFailureFormats(t *testing.T) {
	const voteFailure, submitFailure = "\x01\x02no", "\x01\x01\x02\x01a\x01b"
	if got := encodeVoteReply(storage.VoteResult{}, errors.New("no")); string(got) != voteFailure {
		t.Errorf("a failed vote is encoded as %q", got)
	}
	if _, err := decodeVoteReply([]byte(voteFailure)); err == nil || err.Error() != "no" {
		t.Errorf("a failed vote is decoded as %v", err)
	}
	failure := &UnavailableError{MayBeApplied: true, Causes: []error{errors.New("a"), errors.New("b")}}
	if got := encodeSubmitReply(Response{}, failure); string(got) != submitFailure {
		t.Errorf("a failed request is encoded as %q", got)
	}
	if _, got := decodeSubmitReply([]byte(submitFailure)); !reflect.DeepEqual(got, failure) {
		t.Errorf("a failed request is decoded as %+v", got)
	}
	for failure.MayBeApplied = false; len(failure.Causes) <= maxCauses; {
		failure.Causes = append(failure.Causes, errReset)
	}
	b := encodeSubmitReply(Response{}, failure)
	if _, got := decodeSubmitReply(b); got.MayBeApplied || len(got.Causes) != maxCauses {
		t.Errorf("a failure with many causes is decoded as %+v", got)
	}
	if _, got := decodeSubmitReply(b[:len(b)-1]); !got.MayBeApplied || !strings.Contains(got.Error(), errMalformed.Error()) {
		t.Errorf("a malformed reply is decoded as %+v, want an unknown outcome", got)
	}
}

// Whatever a decoder accepts keeps its meaning when it is encoded and decoded again.
func FuzzMessages(f *testing.F) {
	for _, m := range messages {
		f.Add(m.encode(m.value))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, m := range messages {
			if value, ok := m.decode(b); ok {
				if again, ok := m.decode(m.encode(value)); !ok || !reflect.DeepEqual(again, value) {
					t.Errorf("%s: %+v has become %+v", m.name, value, again)
				}
			}
		}
	})
}
