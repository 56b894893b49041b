package clustertest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"cartwheel/internal/server/admission"
)

// This file draws the cases of TestSlownessIsNoOverload.

const (
	ms = time.Millisecond

	caseLength = 8 * time.Second
	caseNodes  = 3

	// eachRequest in a path stands for the number of the request.
	eachRequest = "#"
)

// requestKind is what a program sends.
type requestKind struct {
	call
	maxRate int // per second
}

var requestKinds = []requestKind{
	{put("/v1/buckets/w/keys/#?", "1"), 120},
	{put("/v1/buckets/w/keys/#?w=all&dw=all", "1"), 120},
	{put("/buckets/w/keys/#?w=1&dw=0", "1"), 40},
	{put("/v1/buckets/w/keys/popular?", "1"), 30},
	{put("/v1/types/consistent/buckets/c/keys/#?", "1").with("If-None-Match: *\r\n"), 40},
	{post("/v1/types/counters/buckets/c/datatypes/popular?", "1"), 60},
	{remove("/v1/buckets/w/keys/#?"), 20},
	{get("/v1/buckets/q/keys/k?"), 80},
	{get("/v1/buckets/q/keys/k?r=1"), 40},
	{get("/v1/buckets/w/keys/#?r=all"), 80},
	{get("/v1/buckets/q/index/f_bin/t?"), 60},
	{get("/v1/buckets/q/index/f_bin/t?values=true"), 40},
	{get("/v1/buckets/q/keys?"), 20},
	{post("/v1/buckets/b#/batch?", `{"op":"put","key":"a","value":"1"}`+"\n"+`{"op":"get","key":"b"}`), 30},
}

// program sends requests at given times, whether or not earlier requests have returned.
type program struct {
	call
	timeout  time.Duration
	arrivals []time.Duration
}

func (p program) lane() admission.Kind {
	switch {
	case strings.Contains(p.path, "/batch"):
		return admission.Batch
	case p.method != "GET":
		return admission.Write
	case strings.Contains(p.path, "/keys/"):
		return admission.Read
	}
	return admission.Scan
}

// conditions describes the links and the disks from a given time on.
type conditions struct {
	from       time.Duration
	roundTrips [caseNodes]time.Duration // from each node to the next one
	syncs      [caseNodes]time.Duration
	isPaused   [caseNodes]bool
}

// lightLoad is one case. All of its programs use the first node.
type lightLoad struct {
	programs []program
	timeline []conditions
}

func (l lightLoad) String() string {
	var text strings.Builder
	for _, p := range l.programs {
		fmt.Fprintf(&text, "\n%v: %d requests from %v on, timeout %v", p.call, len(p.arrivals), p.arrivals[0], p.timeout)
	}
	for _, c := range l.timeline {
		fmt.Fprintf(&text, "\nfrom %v: round trips %v, syncs %v, paused %v", c.from, c.roundTrips, c.syncs, c.isPaused)
	}
	return text.String()
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func drawLightLoad(r *rand.Rand) lightLoad {
	var load lightLoad
	for range 2 + r.IntN(3) {
		load.programs = append(load.programs, drawProgram(r))
	}

	var c conditions
	c.roundTrips = forAllNodes(oneOf(r, ms, ms, 30*ms, 100*ms))
	c.syncs = forAllNodes(oneOf(r, 0, 5*ms, 25*ms))
	for c.from < caseLength-time.Second {
		load.timeline = append(load.timeline, c)
		c = drawChange(r, c)
	}
	return load
}

func forAllNodes(d time.Duration) [caseNodes]time.Duration { return [...]time.Duration{d, d, d} }

func drawProgram(r *rand.Rand) program {
	kind := oneOf(r, requestKinds...)
	p := program{call: kind.call, timeout: oneOf(r, 250*ms, 400*ms, time.Second, 2*time.Second, 5*time.Second, 30*time.Second)}
	if tellsTimeout := r.IntN(3) == 0; tellsTimeout {
		p.path += fmt.Sprint("&timeout=", p.timeout.Milliseconds())
	}

	meanGap := oneOf(r, 1.0, 1, 2, 6) * float64(time.Second) / float64(kind.maxRate)
	start := oneOf(r, 0, 0, 2*time.Second, 4*time.Second)
	for at := start; at < caseLength; at += time.Duration(r.ExpFloat64() * meanGap) {
		p.arrivals = append(p.arrivals, at)
	}
	return p
}

// drawChange returns the conditions that follow c. Every change also ends a pause.
func drawChange(r *rand.Rand, c conditions) conditions {
	c.from += time.Second + time.Duration(r.IntN(3000))*ms
	c.isPaused = [caseNodes]bool{}

	member := r.IntN(caseNodes)
	switch r.IntN(5) {
	case 0:
		c.roundTrips = forAllNodes(oneOf(r, ms, 30*ms, 100*ms, 200*ms))
	case 1:
		roundTrip := oneOf(r, 70*ms, 150*ms, 500*ms)
		c.roundTrips[member] = roundTrip
		c.roundTrips[(member+1)%caseNodes] = roundTrip
	case 2:
		c.syncs = forAllNodes(oneOf(r, 0, 30*ms, 200*ms))
	case 3:
		c.syncs[member] = oneOf(r, 100*ms, 400*ms)
	case 4:
		c.isPaused[member] = true
	}
	return c
}
