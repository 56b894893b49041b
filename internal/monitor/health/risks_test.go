package health

import (
	"strings"
	"testing"
	"time"
)

// riskFreeCluster returns a cluster without any risk. Its members are c, b and a, in that order.
func riskFreeCluster() Cluster {
	c := Cluster{N: 3, Features: FeatureUse{RingFormat: 1}}
	for _, name := range []string{"c", "b", "a"} {
		c.Members = append(c.Members, Member{Name: name, Host: name + ".example", Alive: true, Report: &Report{
			FreeBytes: -1, Build: &Build{Version: "v2", Patched: true},
			Setup: Setup{Connections: 9000, MaxConnections: 10_000, MeanCommitTime: slowCommit},
		}})
	}
	return c
}

func kindsOfRisks(risks []Finding) string {
	var kinds []string
	for _, r := range risks {
		kinds = append(kinds, r.Kind)
	}
	return strings.Join(kinds, " ")
}

func TestRisks(t *testing.T) {
	for name, tc := range map[string]struct {
		change          func(c *Cluster, r *Report) // r is the report of member c.
		kinds, wantText string
	}{
		"none":    {func(*Cluster, *Report) {}, "", ""},
		"no ring": {func(c *Cluster, _ *Report) { *c = Cluster{} }, "", ""},
		"exposed": {func(_ *Cluster, r *Report) { r.Setup.Exposed = true }, "no_tls no_tokens", "on c,"},
		"TLS and tokens are optional": {func(_ *Cluster, r *Report) {
			r.Setup.Exposed, r.TLS, r.Auth = true, &TLS{Mode: "prefer"}, &Auth{Mode: "observe"}
		}, "no_tls no_tokens", "on c,"},
		"TLS and tokens are required": {func(_ *Cluster, r *Report) {
			r.Setup.Exposed, r.TLS, r.Auth = true, &TLS{Mode: "require"}, &Auth{Mode: "require"}
		}, "", ""},
		"corruption":    {func(_ *Cluster, r *Report) { r.Setup.Corrupt = true }, "damage", "disk of c"},
		"unpatched":     {func(_ *Cluster, r *Report) { r.Build.Patched, r.Build.Guarded = false, true }, "uncorrected", "on c was built without"},
		"unguarded":     {func(_ *Cluster, r *Report) { r.Build.Patched = false }, "uncorrected", "can bring back deleted keys"},
		"slow":          {func(_ *Cluster, r *Report) { r.Setup.MeanCommitTime += time.Millisecond }, "slow_disk", "50ms on c"},
		"few files":     {func(_ *Cluster, r *Report) { r.Setup = Setup{MaxConnections: 512} }, "open_files", "on c"},
		"names":         {func(_ *Cluster, r *Report) { r.Setup.Unresolved = []string{"x:1"} }, "names", "c cannot resolve x:1"},
		"older":         {func(_ *Cluster, r *Report) { *r = Report{} }, "versions", "0.1.0 on c; v2 on a, b"},
		"force-removed": {func(c *Cluster, _ *Report) { c.Members[0].ForceRemoved = true }, "members", "2 members"},
		"n of 2":        {func(c *Cluster, _ *Report) { c.N = 2 }, "replicas", "N is 2"},
		"two zones":     {func(c *Cluster, _ *Report) { c.Members[0].Zone, c.Members[1].Zone = "x", "x" }, "zones", "in only 2 zones"},
		"one machine":   {func(c *Cluster, _ *Report) { c.Members[0].Host = "a.example" }, "machine", "a and c"},
		"a machine that is a zone": {func(c *Cluster, _ *Report) {
			c.Members[0].Zone = "x"
			c.Members = append(c.Members, Member{Name: "d", Host: "c.example", Zone: "x"})
		}, "", ""},
		"large clock": {func(_ *Cluster, r *Report) { r.Setup.MaxClockEntries = 500 }, "clocks", "c wrote a key"},
		"too many siblings": {func(_ *Cluster, r *Report) {
			r.Setup.LastSiblingRefusal, r.Clock = time.Unix(0, 0), time.Unix(0, 0).Add(23*time.Hour)
		}, "siblings", "c refused writes"},
		"too many siblings long ago": {func(_ *Cluster, r *Report) {
			r.Setup.LastSiblingRefusal, r.Clock = time.Unix(0, 0), time.Unix(0, 0).Add(25*time.Hour)
		}, "", ""},
		"one cause on two members": {func(c *Cluster, r *Report) { r.Setup.Unsynced, c.Members[2].Report = true, r }, "durability", "on a, c,"},
		"an outdated report":       {func(c *Cluster, r *Report) { r.Setup.Unsynced, c.Members[0].Alive = true, false }, "", ""},
		"degraded before warnings": {func(_ *Cluster, r *Report) { r.Setup.Unsynced, r.Setup.Connections = true, 9001 },
			"connections durability", "90% of the client connection limit is in use on c,"},
	} {
		c := riskFreeCluster()
		tc.change(&c, c.Members[0].Report)
		got := Risks(c)
		if got == nil || kindsOfRisks(got) != tc.kinds || len(got) > 0 && (!strings.Contains(got[0].What, tc.wantText) || got[0].Do == "") {
			t.Errorf("%s: %+v, want %q with %q", name, got, tc.kinds, tc.wantText)
		}
	}
}

// A rolling upgrade waits for a healthy cluster after each member, so mixed versions must count as
// healthy.
func TestMixedVersionsAreHealthy(t *testing.T) {
	c := riskFreeCluster()
	c.Members[0].Report, c.Members[0].PredatesReports = nil, true
	c.Members[1].Report = nil // This member has just come up and has not been asked yet.
	if v := EvaluateWithRisks(c); v.State != Healthy || !v.Versions.Mixed || v.Versions.Text != "0.1.0 on c; v2 on a" {
		t.Errorf("%+v, %+v", v, v.Versions)
	}
}

func TestDowngrade(t *testing.T) {
	for name, tc := range map[string]struct {
		change          func(*Cluster)
		state, wantText string
	}{
		"nothing new":           {func(*Cluster) {}, DowngradeOpen, ""},
		"partly downgraded":     {func(c *Cluster) { c.Members[0].Report, c.Members[0].PredatesReports = nil, true }, DowngradeOpen, ""},
		"changing":              {func(c *Cluster) { c.Changing = true }, DowngradeClosed, "Check again"},
		"replaced":              {func(c *Cluster) { c.Features = FeatureUse{RingFormat: 2, TTL: true} }, DowngradeClosed, "format 2"},
		"consistent type":       {func(c *Cluster) { c.Features.RingFormat, c.Changing = 3, true }, DowngradeClosed, "consistent bucket type"},
		"ttl":                   {func(c *Cluster) { c.Features.TTL = true }, DowngradeLimited, "expire"},
		"expiring":              {func(c *Cluster) { c.Members[1].Report.Setup.Expiring = true }, DowngradeLimited, "expire"},
		"TLS":                   {func(c *Cluster) { c.Members[1].Report.TLS = &TLS{Mode: "require"} }, DowngradeLimited, "TLS"},
		"reaped":                {func(c *Cluster) { c.Features.Reaped = true }, DowngradeLimited, "reaped"},
		"a member is down":      {func(c *Cluster) { c.Members[1].Alive = false }, DowngradeLimited, "in use on b"},
		"expiry use is unknown": {func(c *Cluster) { c.Members[1].Report.Setup.ExpiringUnknown = true }, DowngradeLimited, "in use on b"},
	} {
		c := riskFreeCluster()
		tc.change(&c)
		if got := assessDowngrade(c); got.State != tc.state || got.Reasons == nil || !strings.Contains(strings.Join(got.Reasons, "\n"), tc.wantText) {
			t.Errorf("%s: %+v, want %s with %q", name, got, tc.state, tc.wantText)
		}
	}
}

func TestClosedDowngradeNamesTheOldestVersion(t *testing.T) {
	for format, want := range map[int]string{1: "0.2.0 or later", 2: "0.2.0 or later", 3: "0.4.0 or later"} {
		c := riskFreeCluster()
		c.Features.RingFormat, c.Changing = format, format == 1
		c.Members[1].Report.Setup.BlobFiles = true
		got := assessDowngrade(c)
		text := strings.Join(got.Reasons, " ")
		if got.To != FirstVersion || got.State != DowngradeClosed || !strings.Contains(text, want) || !strings.Contains(text, "blob files on b") {
			t.Errorf("ring format %d: %+v, want %q and the blob files", format, got, want)
		}
	}
}
