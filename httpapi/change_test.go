package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/getkin/kin-openapi/openapi3"

	"cartwheel/httpapi"
	"cartwheel/httpapi/internal/admin"
	"cartwheel/internal/cluster/plan"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// fakeChanges implements Changes and records the calls.
type fakeChanges struct {
	c        *Cluster
	progress httpapi.Progress
	started  []ring.Change
	err      error

	replaced []string
}

func (c *fakeChanges) Progress() httpapi.Progress { return c.progress }

func (c *fakeChanges) Begin(_ context.Context, change ring.Change, _ bool) error {
	if c.err == nil {
		c.started = append(c.started, change)
	}
	return c.err
}

func (c *fakeChanges) RemovalRisk(_ *ring.Ring, uuids []string) string {
	if len(uuids) > 1 {
		return "two members are a write quorum"
	}
	return ""
}

func (c *fakeChanges) Replace(_ context.Context, node ring.Member, member string) error {
	if c.err == nil {
		c.replaced = append(c.replaced, node.UUID+" replaces "+member)
	}
	return c.err
}

func (c *fakeChanges) Cancel(context.Context) error { return c.err }

func (c *fakeChanges) Sizes() (object, partition float64) { return 10, 0 }

func (c *fakeChanges) Steer(_ context.Context, change func(*httpapi.Pace)) error {
	if c.err == nil {
		change(&c.progress.Pace)
	}
	return c.err
}

// newFakeChanges returns a cluster of three members and two waiting nodes, of which n4 wants to
// replace n2.
func newFakeChanges(t *testing.T) (*fakeChanges, *API) {
	t.Helper()
	c := NewCluster(t)
	n2 := c.CurrentRing.Members()[1].UUID
	ch := &fakeChanges{c: c, progress: httpapi.Progress{Waiting: []ring.Member{{UUID: "four", Name: "n4", Weight: 1, HTTP: "h:4", Tokens: n2}, {UUID: "five", Name: "n5", Weight: 2}}}}
	c.Changes = ch
	return ch, c.NewAPI(t)
}

// advanceChange starts a change on the cluster's ring, and advances it by the given number of
// stages.
func (c *fakeChanges) advanceChange(t *testing.T, steps int, change ring.Change) {
	t.Helper()
	doc, err := c.c.CurrentRing.Document().Begin(change)
	for range steps {
		doc, _ = doc.Advance()
	}
	if err == nil {
		c.c.CurrentRing, err = ring.New(doc)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// wantSchema fails the test unless body matches the named schema of openapi.yaml.
func (c *fakeChanges) wantSchema(t *testing.T, a *API, schema, body string) {
	t.Helper()
	var v any
	if err := json.Unmarshal([]byte(body), &v); err != nil {
		t.Fatal(err)
	}
	if err := describedAPI(t, a).Components.Schemas[schema].Value.VisitJSON(v, openapi3.EnableJSONSchema2020()); err != nil {
		t.Error(err)
	}
}

func TestChange(t *testing.T) {
	longtest.Heavy(t)
	uuid := func(n string) string { return "00000000-0000-4000-8000-00000000000" + n }
	for name, tc := range map[string]struct {
		body   string
		status int
		words  string
		want   ring.Change
	}{
		"leave":               {`{"leave":["n3"]}`, 202, "", ring.Change{Leave: []string{uuid("3")}}},
		"by uuid":             {`{"leave":["` + uuid("3") + `"]}`, 202, "", ring.Change{Leave: []string{uuid("3")}}},
		"remove":              {`{"remove":["n1"]}`, 202, "", ring.Change{Dead: []string{uuid("1")}}},
		"join":                {`{"join":["n5"]}`, 202, "", ring.Change{Join: []ring.Member{{UUID: "five"}}}},
		"replace":             {`{"join":["n4"]}`, 202, "", ring.Change{Join: []ring.Member{{UUID: "four"}}, Dead: []string{uuid("2")}}},
		"replace and remove":  {`{"join":["n4"],"remove":["n2"]}`, 202, "", ring.Change{Join: []ring.Member{{UUID: "four"}}, Dead: []string{uuid("2")}}},
		"weight and zone":     {`{"weight":{"n1":2},"zone":{"n1":"b"}}`, 202, "", ring.Change{Place: map[string]ring.Place{uuid("1"): {Weight: 2, Zone: "b"}}}},
		"a plan":              {`{"leave":["n3"],"plan":true}`, 200, "", ring.Change{}},
		"nothing":             {`{}`, 400, "the membership change is empty", ring.Change{}},
		"no body":             {``, 400, "the body must be a membership change", ring.Change{}},
		"unknown field":       {`{"leaves":["n3"]}`, 400, `unknown field`, ring.Change{}},
		"two values":          {`{"leave":["n3"]}{}`, 400, `unexpected data after`, ring.Change{}},
		"too long":            {`{"leave":["` + strings.Repeat("x", maxChangeRequestBytes) + `"]}`, 400, `larger than the limit of 131072 bytes`, ring.Change{}},
		"unknown member":      {`{"leave":["n9"]}`, 400, `there is no member named \"n9\"`, ring.Change{}},
		"node is not waiting": {`{"join":["n9"]}`, 400, `there is no waiting node named \"n9\"`, ring.Change{}},
		"twice":               {`{"leave":["n3"],"remove":["n3"]}`, 400, `listed twice`, ring.Change{}},
		"all":                 {`{"leave":["n1","n2","n3"]}`, 400, `no member would own the data`, ring.Change{}},
		"zone in Unicode 16":  {`{"zone":{"n1":"\ud83e\udee9"}}`, 400, `unprintable character`, ring.Change{}},
		"weight 0":            {`{"weight":{"n1":0}}`, 400, `the weight of n1 must be 1 to 100, not 0`, ring.Change{}},
		"weight 101":          {`{"weight":{"n1":101}}`, 400, `101, but must be 1 to 100`, ring.Change{}},
	} {
		t.Run(name, func(t *testing.T) {
			c, a := newFakeChanges(t)
			r := Do(a, "POST", "/cluster/change", tc.body)
			body := ReadText(t, r)
			if r.StatusCode != tc.status || !strings.Contains(body, tc.words) {
				t.Fatalf("%d %s, want %d %q", r.StatusCode, body, tc.status, tc.words)
			}
			if (len(c.started) == 1) != (tc.status == 202) {
				t.Fatalf("began %+v", c.started)
			}
			if tc.status < 300 {
				c.wantSchema(t, a, "Forecast", body)
			}
			if tc.status != 202 {
				return
			}
			got := c.started[0]
			joined := slices.EqualFunc(got.Join, tc.want.Join, func(a, b ring.Member) bool { return a.UUID == b.UUID })
			if !joined || !slices.Equal(got.Leave, tc.want.Leave) || !slices.Equal(got.Dead, tc.want.Dead) || len(got.Place) != len(tc.want.Place) || got.Place[uuid("1")] != tc.want.Place[uuid("1")] {
				t.Errorf("began %+v, want %+v", got, tc.want)
			}
		})
	}
}

// A dead member can be force-removed during another change, which may be waiting for that member.
func TestRemoveDuringChange(t *testing.T) {
	c, a := newFakeChanges(t)
	c.advanceChange(t, 0, ring.Change{Leave: []string{c.c.CurrentRing.Members()[2].UUID}})
	r := Do(a, "POST", "/cluster/change", `{"remove":["n1"]}`)
	if body := ReadText(t, r); r.StatusCode != 202 || len(c.started) != 1 || len(c.started[0].Dead) != 1 {
		t.Errorf("%d %s: %+v", r.StatusCode, body, c.started)
	} else {
		c.wantSchema(t, a, "Forecast", body)
	}
}

func TestChangeAndCancelErrors(t *testing.T) {
	leave := ring.Change{Leave: []string{"00000000-0000-4000-8000-000000000003"}}
	for name, tc := range map[string]struct {
		path   string
		steps  int // the stages of a change in progress, or -1 for no change
		err    error
		status int
		words  string
	}{
		"another is open":           {"/cluster/change", 0, nil, 409, "another membership change"},
		"a member is still leaving": {"/cluster/change", 2, nil, 409, "another membership change"},
		"another was faster":        {"/cluster/change", -1, httpapi.ErrChangeOpen, 409, "another membership change"},
		"no majority":               {"/cluster/change", -1, errors.New("member n2 does not respond"), 503, "member n2 does not respond"},
		"cancel":                    {"/cluster/change/cancel", 0, nil, 204, ""},
		"cancel nothing":            {"/cluster/change/cancel", -1, nil, 409, "no membership change"},
		"cancel too late":           {"/cluster/change/cancel", 1, nil, 409, "reads already use the new owners"},
		"cancel a moment too late":  {"/cluster/change/cancel", 0, httpapi.ErrTooLate, 409, "reads already use the new owners"},
		"cancel in a minority":      {"/cluster/change/cancel", 0, errors.New("member n2 does not respond"), 503, "does not respond"},
	} {
		t.Run(name, func(t *testing.T) {
			c, a := newFakeChanges(t)
			if c.err = tc.err; tc.steps >= 0 {
				c.advanceChange(t, tc.steps, leave)
			}
			r := Do(a, "POST", tc.path, `{"leave":["n3"]}`)
			if body := ReadText(t, r); r.StatusCode != tc.status || !strings.Contains(body, tc.words) {
				t.Errorf("%d %s, want %d %q", r.StatusCode, body, tc.status, tc.words)
			}
		})
	}
	for _, request := range []string{"GET /cluster/change", "POST /cluster/change", "POST /cluster/change/cancel"} {
		method, path, _ := strings.Cut(request, " ")
		WantResponse(t, Do(NewCluster(t).NewAPI(t), method, path, `{"leave":["n3"]}`), 501, `{"error":"this node does not support membership changes"}`+"\n")
	}
}

// Any node reports the combined progress of all members, including the nodes that have asked other
// members to join.
func TestChangeProgressCombinesAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a := newFakeChanges(t)
		c.advanceChange(t, 0, ring.Change{Leave: []string{c.c.CurrentRing.Members()[0].UUID}, Join: []ring.Member{{UUID: "five", Name: "n5", Weight: 1}}})
		c.progress.Left, c.progress.Since = 4, time.Now().Add(-10*time.Second)
		tells := func(p httpapi.Progress) func([]byte) []byte {
			return func([]byte) []byte {
				response, err := json.Marshal(peerStatus{Change: &p})
				if err != nil {
					t.Error(err)
				}
				return response
			}
		}
		c.c.Peers = map[string]func([]byte) []byte{"five": tells(httpapi.Progress{Left: 2, Waits: "member n5: it copies", Waiting: []ring.Member{{UUID: "six", Name: "n6"}}})}
		read := func() (v admin.ChangeResponse) {
			expireStatusCache()
			body := ReadText(t, Do(a, "GET", "/cluster/change", ""))
			c.wantSchema(t, a, "Change", body)
			if err := json.Unmarshal([]byte(body), &v); err != nil {
				t.Fatal(err)
			}
			return v
		}
		if v := read(); v.Left != nil || v.Seconds != nil {
			t.Errorf("two members say nothing: %+v", v)
		}
		for _, m := range c.c.CurrentRing.Members()[1:3] {
			c.c.Peers[m.UUID] = tells(httpapi.Progress{})
		}
		v := read()
		if !v.Open || v.Stage != "copying" || v.Left == nil || *v.Left != 6 || v.Copies < 6 || v.Seconds == nil || v.Waits != "member n5: it copies" ||
			!slices.Equal(v.Joining, []string{"n5"}) || !slices.Equal(v.Leaving, []string{"n1"}) {
			t.Errorf("%+v", v)
		}
		// n5 has become a member, so it is no longer waiting.
		if len(v.Waiting) != 2 || v.Waiting[0].Name != "n4" || v.Waiting[0].Replaces != "n2" || v.Waiting[1].Name != "n6" {
			t.Errorf("waiting: %+v", v.Waiting)
		}
	})
}

// /cluster reports a settled ring only after the last replica has been handed off.
func TestClusterDuringChange(t *testing.T) {
	for steps, want := range []string{"leaving false", "leaving false", "leaving false", " true"} {
		c, a := newFakeChanges(t)
		c.advanceChange(t, steps, ring.Change{Leave: []string{c.c.CurrentRing.Members()[2].UUID}})
		var v admin.ClusterResponse
		if err := json.Unmarshal([]byte(ReadText(t, Do(a, "GET", "/cluster", ""))), &v); err != nil {
			t.Fatal(err)
		}
		status := ""
		if len(v.Members) == 3 {
			status = v.Members[2].Status
		}
		if got := status + map[bool]string{true: " true", false: " false"}[v.Settled]; got != want {
			t.Errorf("after %d steps: %q, want %q", steps, got, want)
		}
	}
}

// A plan estimates bytes and duration from the disk usage that the members report.
func TestPlanUsesDiskUsage(t *testing.T) {
	c, a := newFakeChanges(t)
	used, free, floor := 1e9, 5e8, 1e8
	for _, m := range c.c.CurrentRing.Members() {
		c.c.Peers = map[string]func([]byte) []byte{m.UUID: func([]byte) []byte {
			response, _ := json.Marshal(peerStatus{About: peerDisk{DiskUsed: &used, DiskFree: &free, DiskFloor: &floor}})
			return response
		}}
	}
	c.c.RepairStatus.Rate = 1000
	var f plan.Plan
	if err := json.Unmarshal([]byte(ReadText(t, Do(a, "POST", "/cluster/change", `{"join":["n5"],"plan":true}`))), &f); err != nil {
		t.Fatal(err)
	}
	if f.Bytes <= 0 || f.Seconds <= 0 {
		t.Errorf("%+v", f)
	}
}

// A change that could lose data or fill a disk requires force.
func TestRiskyChangesRequireForce(t *testing.T) {
	for _, tc := range []struct {
		body, words string
		status      int
	}{
		{`{"remove":["n1"]}`, "", 202},
		{`{"remove":["n1","n3"]}`, `data may be lost: two members are a write quorum; set \"force\": true`, 409},
		{`{"remove":["n1","n3"],"plan":true}`, `"refused":["data may be lost`, 200},
		{`{"remove":["n1","n3"],"force":true}`, `"refused":["data may be lost`, 202},
		{`{"join":["n5"]}`, `n5 would receive 9.2 KiB but has only 100 B available (it needs 18 KiB, including space for compaction); set \"force\"`, 409},
		{`{"join":["n5"],"force":true}`, `"refused":["n5 would receive`, 202},
	} {
		c, a := newFakeChanges(t)
		used := 1e4
		c.c.Peers = map[string]func([]byte) []byte{c.c.CurrentRing.Members()[1].UUID: func([]byte) []byte {
			response, _ := json.Marshal(peerStatus{About: peerDisk{DiskUsed: &used}})
			return response
		}}
		c.progress.Room = map[string]int64{"five": 100}
		r := Do(a, "POST", "/cluster/change", tc.body)
		if body := ReadText(t, r); r.StatusCode != tc.status || !strings.Contains(body, tc.words) || (len(c.started) > 0) != (tc.status == 202) {
			t.Errorf("%s: %d %s, began %+v", tc.body, r.StatusCode, body, c.started)
		}
	}
}

func TestPauseResumeAndThrottle(t *testing.T) {
	c, a := newFakeChanges(t)
	for _, tc := range []struct {
		path, body string
		status     int
		want       httpapi.Pace
	}{
		{"throttle", `{"objects_per_second":500}`, 204, httpapi.Pace{Rate: 500}},
		{"pause", ``, 204, httpapi.Pace{Paused: true, Rate: 500}},
		{"throttle", `{"objects_per_second":0.5}`, 400, httpapi.Pace{Paused: true, Rate: 500}},
		{"throttle", `{}`, 400, httpapi.Pace{Paused: true, Rate: 500}},
		{"throttle", `5`, 400, httpapi.Pace{Paused: true, Rate: 500}},
		{"resume", ``, 204, httpapi.Pace{Rate: 500}},
		{"throttle", `{"min_bytes_per_second":200}`, 400, httpapi.Pace{Rate: 500}},
		{"throttle", `{"min_bytes_per_second":9000000,"objects_per_second":1}`, 400, httpapi.Pace{Rate: 500}},
		{"throttle", `{"min_bytes_per_second":9000000}`, 204, httpapi.Pace{MinBytes: 9e6}},
		{"throttle", `{"objects_per_second":0}`, 204, httpapi.Pace{}},
	} {
		r := Do(a, "POST", "/cluster/change/"+tc.path, tc.body)
		if body := ReadText(t, r); r.StatusCode != tc.status || c.progress.Pace != tc.want {
			t.Errorf("%s %s: %d %s, now %+v", tc.path, tc.body, r.StatusCode, body, c.progress.Pace)
		}
		if body := ReadText(t, Do(a, "GET", "/cluster/change", "")); !strings.Contains(body, fmt.Sprintf(`"paused":%t,"limit":%v,`, tc.want.Paused, tc.want.Rate)) {
			t.Error(body)
		}
	}
	c.err = errors.New("no ring yet")
	if r := Do(a, "POST", "/cluster/change/pause", ""); r.StatusCode != 503 {
		t.Errorf("without a ring: %d", r.StatusCode)
	}
}
