package rpc

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/ring"
)

const testKind cluster.Kind = 200

var errStale = errors.New("stale")

// currentStore is the guard of a store that is never stale.
type currentStore struct{}

func (currentStore) CheckStore() error                 { return nil }
func (currentStore) CheckPartition(uint16) error       { return nil }
func (currentStore) IfCurrent(read func() error) error { return read() }

// partlyStaleStore is the guard of a store in which only partition 1 is stale.
type partlyStaleStore struct{}

func (partlyStaleStore) CheckStore() error            { return errStale }
func (partlyStaleStore) IfCurrent(func() error) error { return errStale }
func (partlyStaleStore) CheckPartition(partition uint16) error {
	if partition == 1 {
		return errStale
	}
	return nil
}

// newTestServer returns a server whose ring has version 5 and the single member "member".
func newTestServer(t *testing.T, guard Guard) *Server {
	t.Helper()
	r, err := ring.New(ring.Document{
		Cluster: "c", Version: 5, Parent: strings.Repeat("0", 64), Partitions: 16, N: 1, Tokens: 16,
		Members: []ring.Member{{UUID: "member", Name: "member", Weight: 1, Status: ring.StatusMember}},
	})
	if err != nil {
		t.Fatal(err)
	}
	v := &cluster.View{Ring: r}
	return NewServer(ServerConfig{
		View: func() *cluster.View { return v }, Guard: guard,
		FetchRing: func(transport.Peer, uint64) error { return errors.New("cannot fetch the ring") },
	})
}

func echo(_ context.Context, _ string, payload []byte) ([]byte, error) { return payload, nil }

func replyOK(_ transport.Peer, _ transport.Request, reply func(transport.Response)) {
	reply(transport.Response{})
}

// serveAndWait sends s a request of testKind, and returns the text of its error or "".
func serveAndWait(s *Server, from string, ringVersion uint64) string {
	done := make(chan transport.Response, 1)
	req := transport.Request{Kind: transport.Kind(testKind), Ring: ringVersion}
	s.Serve(transport.Peer{Node: from}, req, func(r transport.Response) { done <- r })
	return string((<-done).Payload)
}

func TestInvalidRegistrationPanics(t *testing.T) {
	for name, register := range map[string]func(*Server){
		"no Data": func(s *Server) { Raw(testKind, 0).Handle(s, echo) },
		"twice": func(s *Server) {
			Raw(testKind, NoObjects).Handle(s, echo)
			Raw(testKind, NoObjects).Handle(s, echo)
		},
		"unguarded asynchronous handler": func(s *Server) { Raw(testKind, ServesObjects).HandleAsync(s, replyOK) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, currentStore{})
			defer func() {
				if recover() == nil {
					t.Error("the registration succeeded")
				}
			}()
			register(s)
		})
	}
}

func TestServerEnforcesAccess(t *testing.T) {
	const notMember, oldRing, newRing = "is not a member", "was sent with ring version", "cannot fetch"
	requests := []struct {
		from string
		ring uint64
	}{{"member", 4}, {"stranger", 5}, {"member", 3}, {"member", 6}}
	for access, wantErrs := range map[Access][]string{
		Members:           {"", notMember, oldRing, newRing},
		MembersAnyRing:    {"", notMember, "", newRing},
		MembersOnceJoined: {"", notMember, oldRing, newRing},
		SameCluster:       {"", "", "", ""},
		Anyone:            {"", "", "", ""},
	} {
		s := newTestServer(t, currentStore{})
		Raw(testKind, NoObjects).WithAccess(access).Handle(s, echo)
		for i, req := range requests {
			got, want := serveAndWait(s, req.from, req.ring), wantErrs[i]
			if (got == "") != (want == "") || !strings.Contains(got, want) {
				t.Errorf("access %d, request %+v: got error %q, want %q", access, req, got, want)
			}
		}
	}
}

func TestStaleStoreCannotServeObjectsEvenLocally(t *testing.T) {
	s := newTestServer(t, partlyStaleStore{})
	Raw(testKind, ServesObjects).Handle(s, echo)
	if got := serveAndWait(s, "member", 5); got != errStale.Error() {
		t.Errorf("remote request: got error %q", got)
	}
	if _, err := s.CallLocal(t.Context(), "member", testKind, nil); !errors.Is(err, errStale) {
		t.Errorf("local request: got error %v", err)
	}
}

func TestOnlyRequestsForStalePartitionsAreWithheld(t *testing.T) {
	s := newTestServer(t, partlyStaleStore{})
	e := Raw(testKind, SendsObjects)
	e.Partition = func(req transport.Request) (uint16, error) { return uint16(req.Payload[0]), nil }
	e.Handle(s, echo)
	for partition, want := range []error{nil, errStale} {
		req := transport.Request{Kind: transport.Kind(testKind), Payload: []byte{byte(partition)}}
		if err := s.checkOutgoing(req); !errors.Is(err, want) {
			t.Errorf("partition %d: got error %v, want %v", partition, err, want)
		}
	}
}

func TestAsynchronousDispatchDoesNotAllocate(t *testing.T) {
	s := newTestServer(t, currentStore{})
	Raw(testKind, SendsObjects).WithAccess(MembersAnyRing).HandleAsync(s, replyOK)
	from, req := transport.Peer{Node: "member"}, transport.Request{Kind: transport.Kind(testKind), Ring: 5}
	reply := func(r transport.Response) {
		if r.Status != transport.StatusOK {
			t.Errorf("got error %q", r.Payload)
		}
	}
	if allocs := testing.AllocsPerRun(100, func() { s.Serve(from, req, reply) }); allocs != 0 {
		t.Errorf("got %v allocations per request", allocs)
	}
}

func TestBroadcastReturnsAResultPerNodeWithinTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := Endpoint[None, int]{Kind: testKind, Data: NoObjects, Request: Empty(), Response: JSON[int]()}
		call := func(ctx context.Context, node string, _ cluster.Kind, _ []byte) ([]byte, error) {
			if node == "hangs" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return []byte(node), nil
		}
		start := time.Now()
		results := e.Broadcast(t.Context(), call, []string{"hangs", "7", "malformed", "hangs"}, time.Second, None{})
		if elapsed := time.Since(start); elapsed != time.Second {
			t.Errorf("the broadcast took %v", elapsed)
		}
		var unresponsive []bool
		for _, r := range results {
			unresponsive = append(unresponsive, IsUnresponsive(r.Err))
		}
		if !slices.Equal(unresponsive, []bool{true, false, false, true}) || results[1] != (Result[int]{Node: "7", Response: 7}) || results[2].Err == nil {
			t.Errorf("got the results %+v", results)
		}
	})
}
