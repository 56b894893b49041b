package sim

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// Each trial is counted in one of these categories.
const (
	judgedHealthyPut    = "judged puts without faults"
	judgedHealthyDelete = "judged deletes without faults"
	judgedSingleFault   = "judged during a single fault"
	judgedFailedNode    = "judged at a returning node"
	judgedPut           = "judged puts during faults"
	judgedDelete        = "judged deletes during faults"

	trialFailed         = "failed"
	freshWithoutPromise = "fresh with R+W<=N"
	staleWithoutPromise = "stale with R+W<=N"

	exemptByFallback = "exempt by a fallback node"
	exemptByWarning  = "exempt by a warning"
	exemptByRing     = "exempt by a ring change"
	exemptByLoss     = "exempt by data loss"
)

// freshnessTrial records a put of a new key, a second put or a delete, and a read.
type freshnessTrial struct {
	key         string
	isHealthy   bool        // no fault has occurred yet
	singleFault string      // describes the only fault so far, which excuses nothing
	steps       []trialStep // ends early with a request that has failed
}

// trialStep is one request of a trial, with its response.
type trialStep struct {
	nodetest.Response
	method      string
	start, end  time.Time
	description string

	isAtFailedNode bool // the node is frozen or isolated, or has just returned
}

// hasSucceeded reports whether the request has reached its quorums, whatever it has found.
func (s trialStep) hasSucceeded() bool {
	switch s.Status {
	case http.StatusOK, http.StatusNoContent:
		return true
	case http.StatusNotFound:
		return s.method != http.MethodPut
	case http.StatusConflict:
		return s.method == http.MethodGet // The key has siblings.
	}
	return false
}

func (s trialStep) receipt() string { return s.Header.Get("X-Cartwheel-Receipt") }

func (s trialStep) warning() string { return s.Header.Get("X-Cartwheel-Warning") }

// judge returns the category of a trial, and describes its violation if it has one.
func (p *freshnessPlan) judge(t *freshnessTrial, h *History) (category, violation string) {
	last := t.steps[len(t.steps)-1]
	isComplete := last.hasSucceeded()
	isPromised := p.r+p.w > p.n
	switch {
	case !isComplete && t.isHealthy:
		return trialFailed, "a request failed although all nodes were up"
	case !isComplete && last.isAtFailedNode:
		return trialFailed, ""
	case !isComplete && t.singleFault != "":
		return trialFailed, "a request failed during a single fault"
	case isComplete && t.steps[1].isAtFailedNode && t.steps[1].warning() != "":
		return exemptByWarning, ""
	case isComplete && (t.steps[1].isAtFailedNode || last.isAtFailedNode):
		return judgedFailedNode, t.findStaleness()
	case t.singleFault != "":
		return judgedSingleFault, t.findStaleness()
	case !isComplete:
		return trialFailed, ""
	case !isPromised && t.findStaleness() != "":
		return staleWithoutPromise, ""
	case !isPromised:
		return freshWithoutPromise, ""
	case t.isHealthy && t.deletes():
		return judgedHealthyDelete, t.findStaleness()
	case t.isHealthy:
		return judgedHealthyPut, t.findStaleness()
	}

	exemption, err := t.findExemption(h)
	switch {
	case err != nil:
		return trialFailed, err.Error()
	case exemption != "":
		return exemption, ""
	case t.deletes():
		return judgedDelete, t.findStaleness()
	}
	return judgedPut, t.findStaleness()
}

func (t *freshnessTrial) deletes() bool { return t.steps[1].method == http.MethodDelete }

// findStaleness describes how a complete trial has missed a write, or returns "".
func (t *freshnessTrial) findStaleness() string {
	second, read := t.steps[1], t.steps[2]
	hasOnlyNewValue := read.Status == http.StatusOK && read.Body == newValue

	switch {
	case second.Status == http.StatusNotFound:
		return "a delete did not find an acknowledged value"
	case t.deletes() && read.Status != http.StatusNotFound:
		return "a read returned a deleted value"
	case !t.deletes() && !hasOnlyNewValue:
		return "a read did not return the latest value alone"
	}
	return ""
}

// findExemption returns the reason why a fault has voided the promise for a complete trial, or "".
// Too few replicas in a receipt are no such reason. The read before a write has no receipt, but it
// can miss the value of a new key only if R owners lack that value.
func (t *freshnessTrial) findExemption(h *History) (string, error) {
	readEnd := t.steps[2].end
	var ring uint64

	for i, step := range t.steps {
		receipt, err := parseReceipt(step.receipt())
		if err != nil {
			return "", err
		}

		isWrite := step.method != http.MethodGet
		switch {
		case receipt.Fallbacks > 0:
			return exemptByFallback, nil
		case isWrite && step.warning() != "":
			return exemptByWarning, nil
		case i > 0 && receipt.Ring != ring:
			return exemptByRing, nil
		case isWrite && h.readMayMiss(&write{start: step.start, acked: step.end, receipt: receipt}, readEnd):
			return exemptByLoss, nil
		}
		ring = receipt.Ring
	}
	return "", nil
}

func (t *freshnessTrial) String() string {
	var text strings.Builder
	if t.singleFault != "" {
		fmt.Fprintln(&text, t.singleFault)
	}
	for _, s := range t.steps {
		fmt.Fprintf(&text, "%s to %s: %s: %d %.200q (%s) %s\n", s.start.Format(timeFormat), s.end.Format(timeFormat),
			s.description, s.Status, s.Body, s.receipt(), s.warning())
	}
	return text.String()
}
