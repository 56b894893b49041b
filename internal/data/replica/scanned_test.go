package replica

import (
	"errors"
	"slices"
	"testing"

	"cartwheel/internal/base/wire"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func (p *nodePair) scan(r quorum.ScanReader, keys ...quorum.ScannedKey) []*quorum.ReadReply {
	p.t.Helper()
	done, wait := expectOneCall[[]*quorum.ReadReply](p.t)
	r.ReadScanned(quorum.ScanRead{Keys: keys, MaxBytes: quorum.MaxScannedBytes, Budget: budget, Done: done})

	replies := wait()
	if len(replies) != len(keys) {
		p.t.Fatalf("%d keys have got %d replies", len(keys), len(replies))
	}
	return replies
}

// A recovery that ends during the scan may have stored writes that the scan's snapshot lacks. A
// recovery that begins during the scan may be the result of corruption that hides a record.
func TestScanOmitsAPartitionThatRecoversAtItsStartOrEnd(t *testing.T) {
	for _, c := range []struct{ atStart, atEnd bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		isRecovering := c.atStart
		store := fakeStore{get: func(storage.Key) (vclock.Object, error) {
			isRecovering = c.atEnd
			return newObject("v"), nil
		}}
		local := NewLocal(store, true, func(partition uint16) bool { return partition == 1 && isRecovering })

		keys := []quorum.ScannedKey{{Target: quorum.Target{Partition: 1}}, {Target: quorum.Target{Partition: 2}}}
		replies := local.scanStore(quorum.ScanRead{Keys: keys})
		local.Close()

		if wantsReply := !c.atStart && !c.atEnd; (replies[0] != nil) != wantsReply {
			t.Errorf("%+v: the reply is %+v", c, replies[0])
		}
		if replies[1] == nil {
			t.Errorf("%+v: the key of another partition has no reply", c)
		}
	}
}

// scannedStore has a value for every key, but fails to read the partition failedPartition.
func scannedStore(*testing.T) nodePairConfig {
	return nodePairConfig{store: fakeStore{get: func(k storage.Key) (vclock.Object, error) {
		if k.Partition == failedPartition {
			return vclock.Object{}, errors.New("the disk has failed")
		}
		return newObject("v"), nil
	}}}
}

const failedPartition = 1000

func TestScanReturnsObjectsAndDigestsButNoHints(t *testing.T) {
	runWithPair(t, scannedStore, func(t *testing.T, p *nodePair) {
		hinted := findTarget(p.ring, 0, false)
		hinted.For = p.ring.Members()[1].UUID
		want := newObject("v")

		for _, r := range []quorum.ScanReader{p.local, p.remote} {
			replies := p.scan(r,
				quorum.ScannedKey{Target: p.target}, quorum.ScannedKey{Target: hinted}, quorum.ScannedKey{Target: p.target, Digest: true})

			if got := replies[0]; got == nil || !got.Object.Equal(want) || got.Digest != want.Digest() {
				t.Errorf("%T: the reply with the object is %+v", r, got)
			}
			if got := replies[1]; got != nil { // The scan reads only local records, so it would report a missing key.
				t.Errorf("%T: the reply for the hint is %+v", r, got)
			}
			if got := replies[2]; got == nil || !got.Object.Missing() || got.Digest != want.Digest() {
				t.Errorf("%T: the reply with the digest is %+v", r, got)
			}
		}
	})
}

func TestFailedScanHasNoReplies(t *testing.T) {
	runWithPair(t, scannedStore, func(t *testing.T, p *nodePair) {
		expectNoReplies := func(name string, r quorum.ScanReader, last quorum.Target) {
			for _, reply := range p.scan(r, quorum.ScannedKey{Target: p.target}, quorum.ScannedKey{Target: last}) {
				if reply != nil {
					t.Errorf("%s: the scan has replied with %+v", name, reply)
				}
			}
		}

		expectNoReplies("a read error", p.local, quorum.Target{Partition: failedPartition})
		expectNoReplies("a key of other owners", p.remote, findTarget(p.ring, 0, false))

		p.local.Close()
		expectNoReplies("a closed replica", p.local, p.target)
	})
}

func TestMalformedScanMessagesAreRejected(t *testing.T) {
	keys := []quorum.ScannedKey{{Target: quorum.Target{Name: ring.Key{Bucket: "b", Key: "k"}.Name(), N: 3}}}
	request := encodeScanRead(quorum.ScanRead{Keys: keys})
	if _, err := decodeScanRead(request, 1); err != nil {
		t.Fatal(err)
	}

	for name, b := range map[string][]byte{
		"no keys":       encodeScanRead(quorum.ScanRead{}),
		"a partial key": request[:len(request)-1],
		"too many keys": encodeScanRead(quorum.ScanRead{Keys: slices.Repeat(keys, maxScannedKeys+1)}),
	} {
		if _, err := decodeScanRead(b, 1); err == nil {
			t.Errorf("a request with %s was accepted", name)
		}
	}

	response := encodeScanReplies([]*quorum.ReadReply{{Object: newObject("v")}}, keys)
	for name, b := range map[string][]byte{
		"an invalid object": wire.AppendBytes(nil, "\xff"),
		"too many replies":  slices.Repeat(response, 2),
	} {
		if _, err := decodeScanReplies(b, keys); err == nil {
			t.Errorf("a response with %s was accepted", name)
		}
	}
}
