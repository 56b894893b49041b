package health

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// cluster returns three members that are well, after change.
func cluster(change func(c *Cluster, n1, n2, n3 *Member)) Cluster {
	c := Cluster{Now: now, Node: "n1"}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.Members = append(c.Members, Member{Name: name, Alive: true, Since: now.Add(-time.Hour), Report: &Report{FreeBytes: 1 << 40, FloorBytes: 80 << 20}})
	}
	if change != nil {
		change(&c, &c.Members[0], &c.Members[1], &c.Members[2])
	}
	return c
}

func TestJudge(t *testing.T) {
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for _, tc := range []struct {
		name   string
		change func(c *Cluster, n1, n2, n3 *Member)
		state  State
		want   []string // the findings: "kind: words of the sentence", in order
	}{
		{"nothing", nil, Well, nil},
		{"an older member says nothing of itself", func(_ *Cluster, _, n2, _ *Member) { n2.Report = nil }, Well, nil},
		{"a disk whose free space is not known", func(_ *Cluster, _, n2, _ *Member) { n2.Report.FreeBytes = -1 }, Well, nil},
		{"away", func(_ *Cluster, _, _, n3 *Member) { n3.Alive, n3.Since = false, ago(3*time.Minute) }, Trouble,
			[]string{"away: n3 has been down for 3 min (since 2026-03-01 11:57:00 UTC); start the node"}},
		{"one of three is down", func(c *Cluster, _, _, n3 *Member) { c.N, n3.Alive, n3.Since = 3, false, time.Time{} }, Trouble,
			[]string{"away: n3 is down; start"}},
		{"two of three are down", func(c *Cluster, _, n2, n3 *Member) {
			c.N, n2.Alive, n2.Since, n3.Alive, n3.Since = 3, false, time.Time{}, false, time.Time{}
		}, Trouble, []string{"away: n2 is down, and requests with the default quorums fail with only 1 of 3 members up; start", "away: n3 is down; start"}},
		{"paused repair needs an operator", func(c *Cluster, _, n2, _ *Member) { c.Paused, n2.Report.Unsure = true, 1 }, Trouble,
			[]string{"paused: rebalancing and repair are paused", "unsure: n2 is recovering 1 partition and does not serve reads for that data yet; this continues when"}},
		{"away since before the judge started", func(_ *Cluster, _, _, n3 *Member) { n3.Alive, n3.Unseen, n3.Since = false, true, ago(50*time.Hour) }, Trouble,
			[]string{"away: n3 has been down for at least 2 days (since"}},
		{"down for less than a second", func(_ *Cluster, _, _, n3 *Member) { n3.Alive, n3.Unseen, n3.Since = false, true, ago(time.Millisecond) }, Trouble,
			[]string{"away: n3 is down; start the node"}},
		{"away, and nothing can be compared or delivered", func(_ *Cluster, n1, n2, n3 *Member) {
			n3.Alive, n3.Since = false, time.Time{}
			n1.Report.Uncompared = map[string]int{"n3": 256}
			n1.Report.Hints, n2.Report.Hints = map[string]int64{"n3": 5}, map[string]int64{"n3": 7}
			n1.Report.Undelivered = map[string]string{"n3": "no route"}
			n1.Report.Lacking, n2.Report.Lacking = map[string]int{"n3": 2}, map[string]int{"n3": 1}
		}, Trouble, []string{"away: n3 is down; start",
			"behind: n3 is missing 12 writes (stored on other nodes as hints) and some writes in 2 partitions; it will catch up when it is up again"}},
		{"what one says that is away is no longer true", func(_ *Cluster, _, _, n3 *Member) { n3.Alive, n3.Report.Unsure, n3.Report.Strays = false, 3, 4 }, Trouble,
			[]string{"away: n3"}},
		{"given up, and others still have something for it", func(c *Cluster, n1, n2, n3 *Member) {
			c.Changing, n3.Dead, n3.Alive = true, true, false
			n1.Report.Uncompared, n1.Report.Lacking = map[string]int{"n3": 256}, map[string]int{"n3": 2}
			n2.Report.Hints, n2.Report.Unsure = map[string]int64{"n3": 5}, 1
		}, Mending, []string{"changing: a membership change is in progress: n3 is being force-removed; run",
			"unsure: n2 is recovering 1 partition and does not serve reads for that data yet; no action"}},
		{"one comes and one goes", func(c *Cluster, _, n2, n3 *Member) {
			c.Changing, n2.Leaving, n3.Joining, n3.Report.Unsure = true, true, true, 9
		}, Mending, []string{"changing: a membership change is in progress: n2 is leaving, n3 is joining; run"}},
		{"the new member has died", func(c *Cluster, _, _, n3 *Member) { c.Changing, n3.Joining, n3.Alive = true, true, false }, Trouble,
			[]string{"away: n3", `changing: a membership change is in progress: n3 is joining; the change cannot finish without n3; ` +
				`start each member that is down, or run "cartwheel cluster remove"`}},
		{"silent", func(_ *Cluster, _, n2, _ *Member) { n2.Silent, n2.Since, n2.Report = true, ago(9*time.Second), nil }, Trouble,
			[]string{"silent: n2 has been unresponsive for 9 s"}},
		{"silent, and nothing can be compared or delivered", func(_ *Cluster, n1, n2, n3 *Member) {
			n2.Silent, n2.Report, n1.Report.Uncompared, n3.Report.Lacking = true, nil, map[string]int{"n2": 256}, map[string]int{"n2": 2}
		}, Trouble, []string{"silent: n2 has been unresponsive for 60 min (since 2026-03-01 11:00:00 UTC); check whether its process has exited, is hung",
			"behind: n2 is missing some writes in 2 partitions; it will catch up when it responds again"}},
		{"a cut link, seen from one end", func(_ *Cluster, n1, n2, n3 *Member) {
			n2.Silent, n2.Report, n1.Report.Unheard, n3.Report.Heard = true, nil, []string{"n2"}, []string{"n1", "n2"}
		}, Trouble, []string{"link: n1 and n2 cannot reach each other, although other members can reach both; check the network"}},
		{"a cut link, seen from elsewhere", func(_ *Cluster, n1, n2, n3 *Member) {
			n1.Report.Heard, n2.Report.Unheard, n3.Report.Unheard = []string{"n2", "n3"}, []string{"n3"}, []string{"n2"}
		}, Trouble, []string{"link: n2 and n3 cannot reach each other"}},
		{"nobody hears it", func(_ *Cluster, n1, n2, n3 *Member) {
			n2.Silent, n2.Report, n1.Report.Unheard, n3.Report.Unheard = true, nil, []string{"n2"}, []string{"n2"}
		}, Trouble, []string{"silent: n2 has been unresponsive"}},
		{"fenced", func(_ *Cluster, _, n2, _ *Member) { n2.StorageDown, n2.Report.Fenced = true, "the disk is full" }, Trouble,
			[]string{"fenced: n2 has been read-only for 60 min (since 2026-03-01 11:00:00 UTC): the disk is full; fix the cause and restart the node"}},
		{"a full disk", func(_ *Cluster, _, n2, _ *Member) {
			n2.Since, n2.Report.Fenced, n2.Report.LowOnSpace = now, "full", true
		}, Trouble,
			[]string{"fenced: n2 is read-only: full; free space on its disk, delete data"}},
		{"a disk that is too full for deletes", func(_ *Cluster, _, n2, _ *Member) {
			n2.Since, n2.Report.Fenced, n2.Report.LowOnSpace, n2.Report.TooFull = now, "full", true, true
		}, Trouble, []string{"fenced: n2 is read-only: full; enlarge its disk"}},
		{"the same report from a member that does not send too_full", func(_ *Cluster, _, n2, _ *Member) {
			n2.Since, n2.Report.Fenced, n2.Report.LowOnSpace = now, "the disk of /d is too full even for deletes", true
		}, Trouble, []string{"fenced: n2 is read-only: the disk of /d is too full even for deletes; enlarge its disk"}},
		{"fenced, and too old to say why", func(_ *Cluster, _, n2, _ *Member) { n2.StorageDown, n2.Report = true, nil }, Trouble,
			[]string{"fenced: n2 has been read-only for 60 min"}},
		{"fenced, and nothing can be delivered", func(_ *Cluster, n1, n2, _ *Member) {
			n2.StorageDown, n1.Report.Lacking, n1.Report.Undelivered = true, map[string]int{"n2": 1}, map[string]string{"n2": "refused"}
		}, Trouble, []string{"fenced: n2 has been read-only",
			"behind: n2 is missing some writes in 1 partition; it will catch up when it accepts writes again"}},
		{"one partition", func(_ *Cluster, n1, _, _ *Member) { n1.Report.Uncompared = map[string]int{"n2": 1} }, Mending,
			[]string{"comparing: anti-entropy has not verified 1 partition since"}},
		{"short of space", func(_ *Cluster, _, n2, _ *Member) { n2.Report.FreeBytes = 300 << 20 }, Trouble,
			[]string{"disk: n2 has only 300 MiB of free disk space and becomes read-only below 80 MiB; enlarge"}},
		{"clocks that differ", func(_ *Cluster, _, n2, n3 *Member) { n2.Ahead, n3.Ahead = -3*time.Second, 24*time.Hour-3*time.Second-1 }, Trouble,
			[]string{"clock: the clock of n3 is 24 h ahead of the clock of n2; synchronise both"}},
		{"clocks that differ a little, and one that is away", func(_ *Cluster, n1, n2, n3 *Member) {
			n2.Ahead, n3.Ahead, n3.Alive = 9*time.Second, time.Hour, false
		}, Trouble, []string{"away: n3"}},
		{"one drops siblings", func(_ *Cluster, n1, n2, n3 *Member) {
			n1.AllowMult, n2.AllowMult, n3.AllowMult = new(true), new(false), new(true)
		}, Trouble,
			[]string{"defaults: --default-allow-mult is true on n1, n3 but false on n2, so buckets that do not set allow_mult lose siblings; " +
				"restart the members with the same --default-allow-mult"}},
		{"all drop siblings", func(_ *Cluster, n1, n2, _ *Member) { n1.AllowMult, n2.AllowMult = new(false), new(false) }, Well, nil},
		{"one that is away dropped siblings", func(_ *Cluster, n1, _, n3 *Member) {
			n1.AllowMult, n3.AllowMult, n3.Alive = new(true), new(false), false
		}, Trouble, []string{"away: n3"}},
		{"hints that are not taken", func(_ *Cluster, n1, _, _ *Member) {
			n1.Report.Hints, n1.Report.Undelivered = map[string]int64{"n3": 1}, map[string]string{"n3": "it is busy"}
		}, Mending, []string{"behind: n3 is missing 1 write (stored on other nodes as hints); hinted handoff failed and will be retried: it is busy"}},
		{"strays, unsure, counting, changing", func(c *Cluster, n1, n2, n3 *Member) {
			c.Changing = true
			n1.Report.Counting, n2.Report.Strays, n2.Report.StraysWait, n3.Report.Unsure = 4, 9, "n4 is down", 1
		}, Mending, []string{"changing:", "unsure: n3 is recovering 1 partition and does not serve reads",
			"strays: n2 has 9 misplaced records to hand off, from partitions that it does not own; the transfer to the owners is delayed: n4 is down",
			"comparing: anti-entropy has not verified 4 partitions since"}},
		{"unsure while another is away", func(_ *Cluster, _, n2, n3 *Member) { n2.Report.Unsure, n3.Alive = 5, false }, Trouble,
			[]string{"away: n3", "unsure: n2 is recovering 5 partitions and does not serve reads for that data yet; start n3"}},
		{"paused", func(c *Cluster, _, n2, _ *Member) { c.Paused, n2.Report.Unsure = true, 1 }, Trouble,
			[]string{`paused: rebalancing and repair are paused; run "cartwheel cluster resume"`, "unsure: n2"}},
		{"the worst comes first", func(_ *Cluster, n1, n2, n3 *Member) {
			n1.Report.Strays, n2.Report.FreeBytes, n3.Alive = 1, 0, false
		}, Trouble, []string{"away: n3", "disk: n2", "strays: n1"}},
		{"the judge does not serve", func(c *Cluster, _, _, _ *Member) { c.Members, c.NotReady = nil, "found 1 of 3 expected nodes" }, Trouble,
			[]string{"not_ready: n1 is not ready: found 1 of 3 expected nodes"}},
	} {
		v := Judge(cluster(tc.change))
		ok := v.State == tc.state && len(v.Findings) == len(tc.want)
		for i := 0; ok && i < len(tc.want); i++ {
			ok = strings.HasPrefix(v.Findings[i].Kind+": "+v.Findings[i].String(), tc.want[i])
		}
		if ok && len(tc.want) > 0 {
			ok = v.Text == v.Findings[0].String() && v.Findings[0].State == v.State
		}
		if !ok {
			text, _ := json.MarshalIndent(v, "", " ")
			t.Errorf("%s: want %s, %q; got\n%s", tc.name, tc.state, tc.want, text)
		}
	}
	if got := Judge(cluster(nil)).Text; got != "healthy: all 3 members are up and nothing needs repair" {
		t.Errorf("nothing wrong: %q", got)
	}
}

// Gossip needs some seconds to notice a failure. The summary must not say that all members are up in the meantime,
// whatever the other members report about the unresponsive one.
func TestUnresponsiveMemberIsNotHealthy(t *testing.T) {
	for _, unheard := range [][]string{nil, {"n2"}} {
		for _, heard := range [][]string{nil, {"n2"}} {
			v := Judge(cluster(func(_ *Cluster, n1, n2, n3 *Member) {
				n2.Silent, n1.Report.Unheard, n3.Report.Heard = true, unheard, heard
			}))
			if v.State != Trouble || !strings.Contains(v.Text, "n2") || strings.Contains(v.Text, "are up") {
				t.Errorf("n1 cannot reach %v, n3 can reach %v: %s: %s", unheard, heard, v.State, v.Text)
			}
		}
	}
}

func TestSpan(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0 s", 90 * time.Second: "90 s", 2 * time.Minute: "2 min", 119 * time.Minute: "119 min", 2 * time.Hour: "2 h", 47 * time.Hour: "47 h", 48 * time.Hour: "2 days",
	} {
		if got := span(d); got != want {
			t.Errorf("span(%v) = %q, want %q", d, got, want)
		}
	}
}
