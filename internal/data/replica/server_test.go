package replica

import (
	"context"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestServerRefusesAnotherRing(t *testing.T) {
	for name, change := range map[string]func(p *nodePair){
		"no ring yet":   func(p *nodePair) { p.view = nil },
		"older request": func(p *nodePair) { p.target.Ring-- },
		"newer request": func(p *nodePair) { p.target.Ring++ },
	} {
		t.Run(name, func(t *testing.T) {
			runWithPair(t, forbiddenConfig, func(t *testing.T, p *nodePair) {
				change(p)
				p.checkAllRefused(quorum.WrongRing, p.target)
			})
		})
	}
}

func TestServerRefusesKeysItDoesNotOwn(t *testing.T) {
	runWithPair(t, forbiddenConfig, func(t *testing.T, p *nodePair) {
		second := p.target // a key whose second owner is this node
		for i := byte(0); p.ring.Owns(0, second.Partition, 1); i++ {
			second.Name = ring.Key{Bucket: "b", Key: "s" + string('0'+rune(i))}.Name()
			if second.Partition = p.ring.Partition(second.Name); !p.ring.Owns(0, second.Partition, 2) {
				second.Partition = p.target.Partition // not owned, so keep searching
			}
		}
		second.N = 1
		elsewhere := p.target
		elsewhere.Partition ^= 1
		stranger := findTarget(p.ring, 0, false)
		for name, target := range map[string]quorum.Target{
			"in place of another, and it owns": fallbackTarget(p.target, p.view.Owners(p.target)[1]),
			"in place of itself":               fallbackTarget(p.target, p.ring.Members()[0].UUID),
			"in place of no owner":             fallbackTarget(stranger, p.ring.Members()[0].UUID),
			"in place of an unknown member":    fallbackTarget(stranger, "d"),
			"not an owner":                     findTarget(p.ring, 0, false), "not with n=1": second,
			"another partition than the key's": elsewhere,
		} {
			if err := p.read(p.remote, target, false).Err; p.refusalReason(err) != quorum.WrongRing {
				t.Errorf("%s: read: %v", name, err)
			}
			if err := p.merge(p.remote, target, newObjectBy(1, "a")).Err; p.refusalReason(err) != quorum.WrongRing {
				t.Errorf("%s: merge: %v", name, err)
			}
		}
	})
	runWithPair(t, forbiddenConfig, func(t *testing.T, p *nodePair) {
		p.view.Self = -1 // not a member of this ring
		foreign := findTarget(p.ring, 0, false)
		if err := p.merge(p.remote, fallbackTarget(foreign, p.view.Owners(foreign)[0]),
			newObjectBy(1, "a")).Err; p.refusalReason(err) != quorum.WrongRing {
			t.Errorf("no member, as a fallback: %v", err)
		}
		if err := p.read(p.remote, p.target, false).Err; p.refusalReason(err) != quorum.WrongRing {
			t.Errorf("no member: %v", err)
		}
	})
}

func TestServerRefusesMalformedRequests(t *testing.T) {
	runWithPair(t, forbiddenConfig, func(t *testing.T, p *nodePair) {
		o, put := newObjectBy(1, "a"), newForwardedPut()
		read := encodeRead(quorum.Read{Target: p.target})
		merge := mergePayload(p.target, o)
		forward := transport.Join(encodeForward(&put, false))
		nameless := p.target
		nameless.Name, nameless.Partition = "x", p.ring.Partition("x")
		for name, c := range map[string]struct {
			kind    cluster.Kind
			payload []byte
		}{
			"cut digests":    {cluster.KindDigests, appendTarget(nil, p.target)[:5]},
			"empty read":     {cluster.KindRead, nil},
			"cut read":       {cluster.KindRead, read[:len(read)-1]},
			"long read":      {cluster.KindRead, append(read[:len(read):len(read)], 0)},
			"read of no key": {cluster.KindRead, encodeRead(quorum.Read{Target: nameless})},
			"empty merge":    {cluster.KindMerge, nil},
			"cut merge":      {cluster.KindMerge, merge[:len(merge)-1]},
			"long merge":     {cluster.KindMerge, append(merge[:len(merge):len(merge)], 0)},
			"merge of no key": {cluster.KindMerge,
				mergePayload(nameless, o)},
			"empty forward":     {cluster.KindForward, nil},
			"cut forward":       {cluster.KindForward, forward[:len(forward)-1]},
			"long forward":      {cluster.KindForward, append(forward[:len(forward):len(forward)], 0)},
			"forward as a read": {cluster.KindRead, forward},
			"unknown kind":      {99, read},
		} {
			resp := p.sendRaw(transport.Kind(c.kind), 1, c.payload)
			if resp.Status != statusRefusedBase+transport.Status(quorum.Failed) || len(resp.Payload) == 0 || resp.Ring != 1 {
				t.Errorf("%s: status %d, ring %d, %q", name, resp.Status, resp.Ring, resp.Payload)
			}
		}
	})
}

func TestServerCloseWaitsForForwardedPuts(t *testing.T) {
	release := make(chan struct{})
	runWithPair(t, func(t *testing.T) nodePairConfig {
		release = make(chan struct{})
		return nodePairConfig{store: forbiddenStore(t),
			coordinator: fakeCoordinator(func(context.Context, quorum.PutRequest, bool) (quorum.PutResult, error) {
				<-release
				return quorum.PutResult{}, nil
			})}
	}, func(t *testing.T, p *nodePair) {
		done, wait := expectOneCall[error](t)
		p.remote.Forward(quorum.Forward{Request: newForwardedPut(), Ring: 1, Budget: budget,
			Done: func(_ quorum.PutResult, err error) { done(err) }})
		p.waitUntilIdle()
		if err := p.to.Close(); err != nil {
			t.Error(err)
		}
		closed := make(chan struct{})
		go func() { p.server.Close(); close(closed) }()
		p.waitUntilIdle()
		select {
		case <-closed:
			t.Error("Close did not wait")
		default:
		}
		close(release)
		<-closed
		if got := p.refusalReason(wait()); got != quorum.Unreachable {
			t.Errorf("reason %d", got)
		}
	})
}

// Every request gets exactly one response. A request reaches the store only if it has the right
// ring version and this node is an owner or a fallback for its key.
func FuzzServe(f *testing.F) {
	r := testRing(f)
	t0, o, put := findTarget(r, 0, true), newObject("a"), newForwardedPut()
	f.Add(uint8(cluster.KindRead), uint64(1), encodeRead(quorum.Read{Target: t0}))
	f.Add(uint8(cluster.KindRead), uint64(1), encodeRead(quorum.Read{Target: t0, Digest: true}))
	f.Add(uint8(cluster.KindDigests), uint64(1), appendTarget(appendTarget(nil, t0), t0))
	f.Add(uint8(cluster.KindRead), uint64(2), encodeRead(quorum.Read{Target: t0}))
	f.Add(uint8(cluster.KindRead), uint64(1), encodeRead(quorum.Read{Target: findTarget(r, 0, false)}))
	other := findTarget(r, 0, false)
	other.For = r.Members()[1].UUID
	f.Add(uint8(cluster.KindRead), uint64(1), encodeRead(quorum.Read{Target: other}))
	f.Add(uint8(cluster.KindMerge), uint64(1), mergePayload(other, o))
	f.Add(uint8(cluster.KindMerge), uint64(1), mergePayload(t0, o))
	f.Add(uint8(cluster.KindMerge), uint64(1), append(appendTarget(nil, t0), o.Append(nil)[:5]...))
	f.Add(uint8(cluster.KindForward), uint64(1), transport.Join(encodeForward(&put, false)))
	for _, target := range []quorum.Target{t0, other, findTarget(r, 0, false)} {
		scan := quorum.ScanRead{MaxBytes: 1000, Keys: []quorum.ScannedKey{{Target: target}}}
		f.Add(uint8(cluster.KindScanRead), uint64(1), encodeScanRead(scan))
	}
	f.Add(uint8(99), uint64(1), []byte("x"))
	f.Fuzz(func(t *testing.T, kind uint8, version uint64, payload []byte) {
		check := func(k storage.Key) {
			own := k.Hint == "" && r.Owns(0, k.Partition, 3)
			hint := k.Hint != "" && !r.Owns(0, k.Partition, 1)
			if version != 1 || k.Partition != r.Partition(k.Name) || !own && !hint {
				t.Errorf("ring %d, partition %d of %q reached the store", version, k.Partition, k.Name)
			}
			if _, err := ring.ParseName(k.Name); err != nil {
				t.Error(err)
			}
		}
		local := NewLocal(fakeStore{
			get:   func(k storage.Key) (vclock.Object, error) { check(k); return newObject("a"), nil },
			merge: func(m storage.Merge) { check(m.Key); m.Done(nil) },
		}, true, func(uint16) bool { return false })
		view := &quorum.View{View: cluster.View{Ring: r}, Local: local}
		server := NewServer(local, fakeCoordinator(func(context.Context, quorum.PutRequest, bool) (quorum.PutResult, error) {
			return quorum.PutResult{Object: newObject("a")}, nil
		}), func() *quorum.View { return view })
		replies := make(chan transport.Response, 4)
		server.Serve(context.Background(), "", transport.Request{Kind: transport.Kind(kind), Ring: version, Timeout: time.Second,
			Payload: payload},
			func(resp transport.Response) { replies <- resp })
		server.Close()
		local.Close()
		if len(replies) != 1 {
			t.Fatalf("%d replies", len(replies))
		}
		resp := <-replies
		if resp.Ring != 1 {
			t.Errorf("the response has ring version %d", resp.Ring)
		}
		if resp.Status != transport.StatusOK && (resp.Status <= statusRefusedBase || len(resp.Payload) == 0) {
			t.Errorf("status %d, %q", resp.Status, resp.Payload)
		}
	})
}

// BenchmarkServe measures the cost of serving a request without the transport and the store.
func BenchmarkServe(b *testing.B) {
	r := testRing(b)
	o := newObject("a")
	local := NewLocal(fakeStore{
		get:   func(storage.Key) (vclock.Object, error) { return o, nil },
		merge: func(m storage.Merge) { m.Done(nil) },
	}, true, func(uint16) bool { return false })
	b.Cleanup(local.Close)
	view := &quorum.View{View: cluster.View{Ring: r}, Local: local}
	server := NewServer(local, nil, func() *quorum.View { return view })
	target := findTarget(r, 0, true)
	for name, req := range map[string]transport.Request{
		"digest": {Kind: transport.Kind(cluster.KindRead),
			Payload: encodeRead(quorum.Read{Target: target, Digest: true})},
		"read": {Kind: transport.Kind(cluster.KindRead), Payload: encodeRead(quorum.Read{Target: target})},
		"merge": {Kind: transport.Kind(cluster.KindMerge),
			Payload: mergePayload(target, o)},
	} {
		req.Ring, req.Timeout = r.Version(), time.Second
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			replies := make(chan transport.Status, 1)
			for b.Loop() {
				server.Serve(context.Background(), "", req, func(resp transport.Response) { replies <- resp.Status })
				if status := <-replies; status != transport.StatusOK {
					b.Fatal("status", status)
				}
			}
		})
	}
}
