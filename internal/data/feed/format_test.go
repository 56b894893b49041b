package feed

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster/rpc"
)

// Clients store cursors, and other releases read the messages, so the encodings in this file must never change.

var (
	sampleBinding = bindCursors("cluster", "type", "bucket", "prefix")
	sampleCursor  = &cursor{
		ringVersion: 7, removed: 2, lostMembers: 1, phase: phaseReading, listing: true, lastKey: "anna",
		positions: []position{
			{member: 3, log: 0x01020304, sequence: 300, unknown: true, mark: 4},
			{member: 5, log: 6, sequence: 8, closed: true, mark: 9},
			{member: maxMemberID, log: 10, sequence: 11, lost: true, mark: 12},
		},
	}
)

func TestCursorFormat(t *testing.T) {
	for want, c := range map[string]*cursor{
		"AQcCAQIBBGFubmEDAwECAwSsAgEEBQAAAAYIAgn______38AAAAKCwQMt95HIw": sampleCursor,
		"AQEAAAAAAAHJuvyvlg4AAAACgIDixPKimQMA_tmshw":                     {ringVersion: 1, positions: []position{{member: idOf(uuidOf(1)), log: 2, sequence: 1_800_000_000_000_000}}},
	} {
		if got := sampleBinding.encode(c); got != want {
			t.Errorf("the encoding has changed from %s to %s", want, got)
		}
		if got, err := sampleBinding.decode(want); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%s decodes to %+v, %v, want %+v", want, got, err, c)
		}
	}
}

func TestOwnersUseTheFieldsOfTheReleasedFormat(t *testing.T) {
	for c, released := range map[*cursor]*cursor{
		{owners: 3, fewestOwners: 1, positions: []position{{}}}: {lastKey: "\x03\x01", positions: []position{{}}},
		{owners: 3, fewestOwners: 1, listing: true, lastKey: "ab", positions: []position{{}}}: {
			listing: true, lastKey: "ab", phase: phaseComparing, positions: []position{{mark: 0x4000_0000_0000_0301}},
		},
	} {
		want := sampleBinding.encode(released)
		if got, err := sampleBinding.decode(want); err != nil || !reflect.DeepEqual(got, c) || sampleBinding.encode(c) != want {
			t.Errorf("%+v must have the encoding %s, which decodes to %+v, %v", c, want, got, err)
		}
	}
}

// withChecksum returns the text of a cursor with any body.
func withChecksum(body []byte) string {
	return cursorCoding.EncodeToString(binary.BigEndian.AppendUint32(body[:len(body):len(body)], sampleBinding.checksum(body)))
}

func TestBadCursors(t *testing.T) {
	body, text := sampleCursor.appendBody(nil), sampleBinding.encode(sampleCursor)
	for _, test := range []struct{ name, text, cause string }{
		{"empty", "", "damaged"},
		{"not base64", "!" + text[1:], "damaged"},
		{"truncated", text[:len(text)-4], "damaged"},
		{"another cluster", bindCursors("other", "type", "bucket", "prefix").encode(sampleCursor), "another cluster"},
		{"another type", bindCursors("cluster", "other", "bucket", "prefix").encode(sampleCursor), "another cluster"},
		{"another split of the names", bindCursors("cluster", "type", "bucketp", "refix").encode(sampleCursor), "another cluster"},
		{"a newer format", withChecksum(append([]byte{localCursorFormat + 1}, body[1:]...)), "newer version"},
		{"a repeated member", sampleBinding.encode(&cursor{positions: []position{{member: 1}, {member: 1}}}), "out of order"},
		{"trailing bytes", withChecksum(append(body, 0)), "invalid"},
	} {
		if _, err := sampleBinding.decode(test.text); !errors.Is(err, ErrBadCursor) || !strings.Contains(err.Error(), test.cause) {
			t.Errorf("%s: got the error %v, want ErrBadCursor with %q", test.name, err, test.cause)
		}
	}
}

// FuzzCursor adds a valid checksum to its input, which would otherwise never reach the decoder.
func FuzzCursor(f *testing.F) {
	f.Add(sampleCursor.appendBody(nil))
	f.Add(new(cursor).appendBody(nil))
	f.Fuzz(func(t *testing.T, body []byte) {
		c, err := sampleBinding.decode(withChecksum(body))
		if err != nil {
			if !errors.Is(err, ErrBadCursor) {
				t.Fatalf("got the error %v, want ErrBadCursor", err)
			}
			return
		}
		if again, err := sampleBinding.decode(sampleBinding.encode(c)); err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("%+v comes back as %+v, %v", c, again, err)
		}
		if !c.listing && !c.covers(c) {
			t.Fatalf("%+v does not cover itself", c)
		}
	})
}

func checkMessage[T any](t *testing.T, codec rpc.Codec[T], message T, want string) {
	t.Helper()
	b, err := codec.Encode(message)
	if got := hex.EncodeToString(b); err != nil || got != want {
		t.Errorf("the encoding has changed from %s to %s (error: %v)", want, got, err)
	}
	if got, err := codec.Decode(b); err != nil || !reflect.DeepEqual(got, message) {
		t.Errorf("%+v comes back as %+v, %v", message, got, err)
	}
	for n := range len(b) {
		if _, err := codec.Decode(b[:n]); !errors.Is(err, errMalformed) {
			t.Errorf("the first %d bytes of a %T give the error %v, want errMalformed", n, message, err)
		}
	}
}

func TestMessageFormats(t *testing.T) {
	checkMessage(t, pollEndpoint.Request, pollRequest{scope: testScope, log: 1, after: 2, fromEnd: true, maxBytes: 3, wait: time.Second}, "017401620000000102010003e807")
	checkMessage(t, pollEndpoint.Response, pollResponse{
		log: 1, start: 2, through: 3, skipped: true, end: 4, refilling: true, ringVersion: 5, recovering: true, now: 6, comparedSince: 7,
		entries: []entry{{sequence: 8, version: 9, key: "k"}},
	}, "000000010203010400010501060701080000000000000009016b")
	checkMessage(t, replicaEndpoint.Request, replicaRequest{scope: testScope, maxBytes: 1, keys: []replicaQuestion{{key: "k", logged: 2, read: 3}}},
		"017401620101016b00000000000000020000000000000003")
	checkMessage(t, replicaEndpoint.Response, []replicaState{
		{status: replicaIncluded}, {replicaDiffers, object(1, 1)}, {status: replicaReadAgain}, {status: replicaUndecided},
	}, "040000011c0101000000000000000101010100000000000000000000000000010002000300")
}

func TestImpossiblePollResponses(t *testing.T) {
	for name, edit := range map[string]func(*pollResponse){
		"no log":                      func(p *pollResponse) { p.log, p.skipped = 0, true },
		"another log without a skip":  func(p *pollResponse) { p.log = 2 },
		"a gap without a skip":        func(p *pollResponse) { p.start = 11 },
		"a position beyond the end":   func(p *pollResponse) { p.end = 13 },
		"an entry at the start":       func(p *pollResponse) { p.entries[0].sequence = 10 },
		"an entry after the position": func(p *pollResponse) { p.entries[1].sequence = 15 },
		"entries out of order":        func(p *pollResponse) { p.entries[1].sequence = 12 },
	} {
		req := &pollRequest{log: 1, after: 10}
		resp := &pollResponse{log: 1, start: 10, through: 14, end: 20, entries: []entry{{sequence: 12}, {sequence: 13}}}
		must(t, resp.validate(req))
		if edit(resp); !errors.Is(resp.validate(req), errMalformed) {
			t.Errorf("a response with %s is accepted", name)
		}
	}
}
