package statuscmd

import (
	"io"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cli/output"
)

func TestStatusShowsPlaintextAndRejectedPeers(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: make([]client.Member, 3), Raw: []byte(`{"verdict": {"peers": {"a": {"plain": ["c"]},
		"b": {"refusals": [{"peer": "10.0.0.9", "reason": "date", "why": "expired"}, {"peer": "d:1", "reason": "by_peer"}]}}}}`)}}
	got := s.renderPeerTLS(output.NewPalette(io.Discard))
	for _, want := range []string{"1 of 3 members", "a has connections without TLS to c", "b rejected a connection from 10.0.0.9", ": expired", "b was rejected by d:1"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

func TestTombstonesShowUnknownCounts(t *testing.T) {
	now := time.Now()
	got := renderTombstones(&client.Tombstones{
		Keys: 12, Oldest: now.Add(-time.Hour), Waits: []string{"member n2 is away"},
		Members: []client.MemberTombstones{{Name: "n1", Counted: true, Records: 20, Reaped: 3, SetAside: 2}, {Name: "n2"}},
	}, now)
	const want = `tombstones: at least 12, the oldest is 1h0m0s old
not reaped yet: member n2 is away
n1 quarantined 2 keys that no other owner has; see set-aside/ in its data directory
MEMBER  TOMBSTONES  EXPIRING  REAPED
n1      20          0         3
n2      ?           ?         ?
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestStatusShowsTLS(t *testing.T) {
	day := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	got := renderTLS([]client.Member{
		{Name: "a", TLS: &client.MemberTLS{Mode: "require", Expires: day.AddDate(1, 0, 0), Issuer: "old", Trusts: []string{"old", "new"}}},
		{Name: "b", TLS: &client.MemberTLS{Mode: "prefer", Expires: day, Issuer: "old", Trusts: []string{"old"},
			PlainClients: map[string]time.Time{"10.0.0.9": time.Now()}}},
		{Name: "c"},
	}, output.MakePalette(false))
	for _, want := range []string{"prefer on 1, require on 1 of 3 members", "the certificate of b expires first, on 2030-01-02", "without TLS: 10.0.0.9 (",
		`"new" is trusted by 1 of 3 members, and signed the certificates of 0`} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
}

func TestFirstExpiryIncludesHTTPCertificates(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	members := []client.Member{{Name: "a", TLS: &client.MemberTLS{Expires: now.AddDate(1, 0, 0), HTTPExpires: now.Add(time.Hour)}}}
	if got := firstExpiry(members, now); got != "the HTTP certificate of a expires first, on 2030-01-01 01:00 UTC" {
		t.Error(got)
	}
}

func TestSummarizeReplicas(t *testing.T) {
	here := func(digest string, counter uint64) replicaState {
		return replicaState{Name: digest, Digest: digest, Clock: []clockEntry{{actor{"a", 1}, counter}}}
	}
	gone, silent := replicaState{Missing: true}, replicaState{Name: "z", Error: "away"}
	for _, tc := range []struct {
		replicas []replicaState
		want     string
	}{
		{[]replicaState{here("x", 1), here("x", 1)}, "all replicas that responded are in sync"},
		{[]replicaState{here("x", 2), here("y", 1)}, "replicas out of sync: y; read the key with --r all to trigger read repair"},
		{[]replicaState{here("x", 1), silent}, "all replicas that responded are in sync; no response from z"},
		{[]replicaState{gone, gone}, "none of the replicas that responded has this key"},
		{[]replicaState{silent}, "none of the replicas that responded has this key; no response from z"},
		{nil, "none of the replicas that responded has this key"},
	} {
		if got := summarizeReplicas(output.MakePalette(false), tc.replicas, compareReplicas(tc.replicas), false); got != tc.want {
			t.Errorf("%+v: %q, want %q", tc.replicas, got, tc.want)
		}
	}
}

// Colour codes must not change the alignment of the columns.
func TestColours(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: []client.Member{{Name: "n1", Status: "member"}, {Name: "a-long-name", Status: "member", Alive: true}}}}
	plain, coloured := s.render(output.MakePalette(false), false), s.render(output.MakePalette(true), false)
	if !strings.Contains(coloured, "\x1b[31;1mdown\x1b[") || strings.Contains(plain, "\x1b") {
		t.Errorf("coloured %q\nplain %q", coloured, plain)
	}
	var stripped strings.Builder
	for part := range strings.SplitSeq(coloured, "\x1b[") {
		if i := strings.IndexByte(part, 'm'); stripped.Len() > 0 && i >= 0 && i < 8 {
			part = part[i+1:]
		}
		stripped.WriteString(part)
	}
	if stripped.String() != plain {
		t.Errorf("without colours %q\nwant %q", stripped.String(), plain)
	}
}

func TestStatusNamesReplacedMember(t *testing.T) {
	const uuid = "0f0e0d0c-0000-4000-8000-000000000003"
	s := clusterStatus{&client.Cluster{
		Members: []client.Member{{Name: uuid, UUID: uuid, Status: "removed", ReplacedBy: "n3"}, {Name: "n3", Status: "joining"}},
		Repair:  client.Repair{Hints: []client.Hints{{Owner: uuid, Count: 1}}, Dirty: []client.Dirty{{Owner: uuid}}},
	}}
	got := s.render(output.NewPalette(&strings.Builder{}), false)
	if strings.Contains(got, uuid) || !strings.Contains(got, "n3 (old)") || !strings.Contains(got, "being replaced") {
		t.Errorf("the status is:\n%s", got)
	}
}

func TestStatusDoesNotCallADownMemberInsecure(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: []client.Member{{Name: "a", Alive: true}, {Name: "b"}},
		Raw: []byte(`{"verdict":{"auth":{"a":{"mode":"require"}},"peers":{"a":{}}}}`)}}
	got := s.render(output.MakePalette(false), false)
	for _, words := range []string{"required by 1 of 2 members (1 not responding)", "TLS between nodes (1 not responding)"} {
		if !strings.Contains(got, words) {
			t.Errorf("%q is not in\n%s", words, got)
		}
	}
}

func TestStatusNamesClientsWithoutAToken(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: make([]client.Member, 3), Raw: []byte(`{"verdict":{"auth":{"a":{"mode":"require"},
		"b":{"mode":"observe","observed":[{"address":"10.0.0.7","why":"no token","requests":4}]},"c":{"mode":"off"}}}}`)}}
	got := s.render(output.MakePalette(false), false)
	for _, words := range []string{"required by 1 of 3", "auth=observe on b, so requests without a token are accepted", "off on c", "at 10.0.0.7: no token"} {
		if !strings.Contains(got, words) {
			t.Errorf("%q is not in\n%s", words, got)
		}
	}
}
