package sim

import (
	"net/http"
	"testing"
	"time"
)

func TestFreshnessJudgement(t *testing.T) {
	const (
		owners   = "replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=1"
		tooFew   = "replicas=1 primaries=1 fallbacks=0 durable=1 n=3 ring=1"
		fallback = "replicas=2 primaries=1 fallbacks=1 durable=2 n=3 ring=1"
		newRing  = "replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=2"
	)
	start := time.Unix(100, 0)
	step := func(method string, status int, body, receipt string) trialStep {
		s := trialStep{method: method, start: start, end: start.Add(time.Second)}
		s.Status = status
		s.Body = body
		s.Header = http.Header{"X-Cartwheel-Receipt": {receipt}}
		return s
	}

	put := step("PUT", 204, "", owners)
	deletion := step("DELETE", 204, "", owners)
	warned := step("DELETE", 204, "", owners)
	warned.Header.Set("X-Cartwheel-Warning", "Fewer owners have replied.")
	stale := step("GET", 200, oldValue, owners)
	missing := step("GET", 404, "", owners)

	for name, test := range map[string]struct {
		second, read trialStep
		isHealthy    bool
		lossAt       time.Duration
		want         string
		violates     bool
	}{
		"fresh put":               {second: put, read: step("GET", 200, newValue, owners), want: judgedPut},
		"fresh delete":            {second: deletion, read: missing, want: judgedDelete},
		"old value":               {second: put, read: stale, want: judgedPut, violates: true},
		"siblings":                {second: put, read: step("GET", 409, "", owners), want: judgedPut, violates: true},
		"delete with few owners":  {second: step("DELETE", 204, "", tooFew), read: stale, want: judgedDelete, violates: true},
		"delete finds nothing":    {second: step("DELETE", 404, "", owners), read: missing, want: judgedDelete, violates: true},
		"fallback during faults":  {second: put, read: step("GET", 200, oldValue, fallback), want: exemptByFallback},
		"fallback without faults": {second: put, read: step("GET", 200, oldValue, fallback), isHealthy: true, want: judgedHealthyPut, violates: true},
		"warning during faults":   {second: warned, read: stale, want: exemptByWarning},
		"warning without faults":  {second: warned, read: stale, isHealthy: true, want: judgedHealthyDelete, violates: true},
		"ring change":             {second: put, read: step("GET", 200, oldValue, newRing), want: exemptByRing},
		"loss during the trial":   {second: put, read: stale, lossAt: time.Millisecond, want: exemptByLoss},
		"loss before the trial":   {second: put, read: stale, lossAt: -time.Minute, want: judgedPut, violates: true},
		"failure during faults":   {second: put, read: step("GET", 503, "", ""), want: trialFailed},
		"failure without faults":  {second: put, read: step("GET", 503, "", ""), isHealthy: true, want: trialFailed, violates: true},
	} {
		h := &History{}
		if test.lossAt != 0 {
			h.losses = []loss{{at: start.Add(test.lossAt)}}
		}

		p := &freshnessPlan{n: 3, r: 2, w: 2}
		got, violation := p.judge(&freshnessTrial{isHealthy: test.isHealthy, steps: []trialStep{put, test.second, test.read}}, h)
		if got != test.want || (violation != "") != test.violates {
			t.Errorf("%s: got %q with the violation %q, want %q (violation: %v)", name, got, violation, test.want, test.violates)
		}
	}
}
