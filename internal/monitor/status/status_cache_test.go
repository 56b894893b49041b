package status

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/monitor/timeseries"
	"cartwheel/ring"
	"cartwheel/storage"
)

func TestRowsAreCachedAgainOnceMemberClockIsCorrected(t *testing.T) {
	var log timeseries.Log
	var cached cachedStatus
	start := time.Now().Add(-time.Minute)
	for i := range 20 {
		at := start.Add(time.Duration(i) * timeseries.Interval)
		if i < 10 {
			at = at.Add(time.Hour)
		}
		log.Add(at, timeseries.Totals{Reads: int64(i)})
		rows, events := log.Since(cached.nextRequest().Since)
		cached.addResponse(statusResponse{Rows: rows, Events: events})
	}
	if n := len(cached.Rows); n != 10 {
		t.Errorf("%d rows since the clock was corrected, want 10", n)
	}
}

func TestCachedRowsAndEventsAreBounded(t *testing.T) {
	var cached cachedStatus
	at := time.Now().Add(-time.Minute).UnixMilli()
	for i := range 3 * maxCachedEntries {
		cached.addResponse(statusResponse{Rows: []timeseries.Row{{End: at}}, Events: []timeseries.Event{{Time: at, Text: strconv.Itoa(i)}}})
	}
	if len(cached.Rows) != maxCachedEntries || len(cached.Events) != maxCachedEntries {
		t.Errorf("%d rows and %d events, want %d of each", len(cached.Rows), len(cached.Events), maxCachedEntries)
	}
}

// fakeNode is the first member of its ring.
type fakeNode struct{ ring *ring.Ring }

func (n fakeNode) Ring() *ring.Ring { return n.ring }
func (n fakeNode) Status() Snapshot { return Snapshot{UUID: n.ring.Members()[0].UUID} }
func (n fakeNode) Repair() Repair   { return Repair{} }

func TestNodesDistinguishesOldVersionsFromUnresponsiveMembers(t *testing.T) {
	doc := ring.Document{Cluster: "6ba7b810-9dad-41d1-80b4-00c04fd430c8", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for i, name := range []string{"local", "current", "old", "hanging", "down"} {
		id := strconv.Itoa(i + 1)
		doc.Members = append(doc.Members, ring.Member{
			UUID: "00000000-0000-4000-8000-00000000000" + id, Name: name, HTTP: "127.0.0.1:80" + id, Peer: "127.0.0.1:90" + id,
			Weight: 1, Status: ring.StatusMember,
		})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	c := NewCollector(CollectorConfig{
		Node: fakeNode{r}, Logger: slog.New(slog.DiscardHandler),
		Disk: func() storage.Stats {
			return storage.Stats{TableBytes: 1, FreeBytes: -1, FloorBytes: 2, RecoveryBytes: 3}
		},
		IsUp: func(uuid string) bool { return memberName(r, uuid) != "down" },
		Call: func(_ context.Context, uuid string, _ cluster.Kind, _ []byte) ([]byte, error) {
			switch memberName(r, uuid) {
			case "current":
				return []byte(`{"about":{"version":"v"}}`), nil
			case "old":
				return nil, errors.New("unknown request kind 36")
			case "hanging":
				return nil, transport.ErrTimeout
			}
			t.Errorf("sent a request to the %s member", memberName(r, uuid))
			return nil, transport.ErrUnreachable
		},
	})
	nodes := c.Nodes(t.Context(), r).Nodes
	var got []string
	for _, n := range nodes {
		got = append(got, n.Name+":"+strconv.FormatBool(n.Responsive)+":"+n.Version)
	}
	if got, want := strings.Join(got, " "), "local:true:dev current:true:v old:true: hanging:false: down:false:"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if n := nodes[0]; *n.DiskUsed != 1 || n.DiskFree != nil || *n.DiskReserve != 2 || *n.DiskRecoveryReserve != 3 {
		t.Errorf("wrong disk figures for the local node: %+v", n)
	}
}
