package sim

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"
)

// These are the values of a trial's two writes, and the value that some keys have before their trial.
const (
	initialValue = "0"
	oldValue     = "1"
	newValue     = "2"
)

// freshnessClient tests the quorums of a bucket. It uses HTTP, because the bucket's properties are
// applied above the coordinator.
type freshnessClient struct {
	c      *Cluster
	plan   *freshnessPlan
	rng    *rand.Rand
	trials []*freshnessTrial
	fault  *singleFault // nil outside runDuringSingleFaults
}

func newFreshnessClient(c *Cluster) *freshnessClient {
	return &freshnessClient{c: c, plan: c.plan.freshness, rng: rand.New(rand.NewPCG(c.plan.seed, 71))}
}

// run runs trials until the deadline, while faults occur.
func (s *freshnessClient) run(until time.Time) {
	for time.Now().Before(until) {
		time.Sleep(time.Duration(100+s.rng.IntN(500)) * time.Millisecond)
		s.runTrial(false)
	}
}

// runTrial writes a new key, replaces or deletes its value, and reads the key, each through a random
// node. It stops at the first request that fails.
func (s *freshnessClient) runTrial(isHealthy bool) { s.runSteps(s.addTrial(isHealthy)) }

func (s *freshnessClient) addTrial(isHealthy bool) *freshnessTrial {
	t := &freshnessTrial{key: fmt.Sprint("f", len(s.trials)), isHealthy: isHealthy}
	s.trials = append(s.trials, t)
	return t
}

func (t *freshnessTrial) path() string { return "/v1/buckets/" + freshBucket + "/keys/" + t.key }

func (s *freshnessClient) runSteps(t *freshnessTrial) {
	path := t.path()

	// If all owners have the old value, a read can return it. Otherwise, the second write can miss it.
	query := "?returnbody=true"
	if t.isHealthy && s.rng.IntN(2) == 0 {
		query += "&pw=all"
	}
	if !s.send(t, http.MethodPut, path+query, oldValue, jsonHeader) {
		return
	}

	header := jsonHeader.Clone()
	if s.rng.IntN(2) == 0 {
		header.Set(contextHeader, t.steps[0].Header.Get(contextHeader))
	}
	if s.rng.IntN(2) == 0 {
		header.Set("X-Cartwheel-Request-Id", s.c.timedID(1))
		header.Set("X-Cartwheel-Attempt", "1")
	}

	method, body := http.MethodPut, newValue
	if s.rng.IntN(2) == 0 {
		method, body = http.MethodDelete, ""
	}
	if s.send(t, method, path, body, header) {
		s.send(t, http.MethodGet, path, "", nil)
	}
}

// send adds a request through a random node to the trial, and reports whether it has succeeded.
func (s *freshnessClient) send(t *freshnessTrial, method, path, body string, header http.Header) bool {
	active := s.c.activeMachines()
	if s.fault != nil {
		t.singleFault = s.fault.description
		active = s.fault.receivers
		path = withSloppyMajorities(method, path, header)
	}
	via := active[s.rng.IntN(len(active))]

	isForVictim := s.fault != nil && s.fault.victimStep > 0 && s.fault.victimStep == len(t.steps)
	if isForVictim {
		time.Sleep(time.Until(s.fault.victimTime))
		via = s.fault.victim
	}

	step := trialStep{method: method, start: time.Now(), isAtFailedNode: isForVictim && s.fault.isCutOff}
	step.description = fmt.Sprintf("%s %s %v at %s", method, path, header, s.c.machines[via].name)
	step.Response = s.c.send(via, method, path, body, header)
	step.end = time.Now()

	t.steps = append(t.steps, step)
	return step.hasSucceeded()
}
