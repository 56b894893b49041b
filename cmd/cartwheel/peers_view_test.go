package main

import (
	"io"
	"strings"
	"testing"

	"cartwheel/client"
)

func TestStatusNamesPlainAndRefusedPeers(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: make([]client.Member, 3), Raw: []byte(`{"verdict": {"peers": {"a": {"plain": ["c"]},
		"b": {"refusals": [{"peer": "10.0.0.9", "reason": "date", "why": "expired"}, {"peer": "d:1", "reason": "by_peer"}]}}}}`)}}
	got := s.peers(newPalette(io.Discard))
	for _, want := range []string{"1 of 3 members", "a has connections without TLS to c", "b rejected a connection from 10.0.0.9", ": expired", "b was rejected by d:1"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}
