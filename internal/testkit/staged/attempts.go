package staged

import (
	"fmt"
	"strings"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

// NumberedAttempt returns the headers of an attempt whose id has no time.
func NumberedAttempt(id, attempt int) []string {
	return []string{"Content-Type", "application/json", "X-Cartwheel-Request-Id", fmt.Sprintf("%032x", id), "X-Cartwheel-Attempt", fmt.Sprint(attempt)}
}

// UnnumberedAttempt is like NumberedAttempt, but omits the number.
func UnnumberedAttempt(id int) []string { return NumberedAttempt(id, 1)[:4] }

// TimedAttempt returns the headers of an attempt whose id has the given time.
func TimedAttempt(created time.Time, number int) []string {
	return attemptOf(vclock.TimedRequestID(created, vclock.RequestID{15: 1}), number)
}

// FirstAttempt returns the headers with which a client sends a new write. Each serial number gives another id.
func FirstAttempt(serial int) []string {
	return attemptOf(vclock.TimedRequestID(time.Now(), vclock.RequestID{13: 1, 14: byte(serial >> 8), 15: byte(serial)}), 1)
}

func attemptOf(id vclock.RequestID, number int) []string {
	return []string{"Content-Type", "application/json", "X-Cartwheel-Request-Id", fmt.Sprintf("%x", id), "X-Cartwheel-Attempt", fmt.Sprint(number)}
}

// TimedWrite is a write with the headers of its id, which is usually timed.
type TimedWrite struct {
	Call
	Headers []string
}

// NewTimedWrite gives a write a new id. A put or delete gets the key's context if withContext is set.
func (c *Cluster) NewTimedWrite(write Call, withContext bool, clockError time.Duration) TimedWrite {
	id := vclock.TimedRequestID(time.Now().Add(clockError), vclock.RequestID{15: 1})
	headers := []string{"Content-Type", "application/json", "X-Cartwheel-Request-Id", fmt.Sprintf("%x", id)}
	if withContext && write.Method != "POST" {
		_, context := c.Read(c.Other, write.Path)
		headers = append(headers, "X-Cartwheel-Context", context)
	}
	return TimedWrite{write, headers}
}

// WithQuery returns the write with a query.
func (w TimedWrite) WithQuery(query string) TimedWrite {
	w.Call = w.Call.WithQuery(query)
	return w
}

// Send sends an attempt, which has no number if attempt is 0.
func (w TimedWrite) Send(status int, at *nodetest.Node, attempt int) {
	headers := w.Headers
	if attempt > 0 {
		headers = nodetest.WithHeaders(headers, "X-Cartwheel-Attempt", fmt.Sprint(attempt))
	}

	resp := at.Want(status, w.Method, "/v1"+w.Path, w.Body, headers...)
	isUnknown := strings.Contains(resp.Body, `"outcome_unknown"`) && resp.Header.Get("X-Cartwheel-Outcome") == "unknown"
	if status == 409 && !isUnknown {
		at.Env.T.Fatalf("the refusal does not say that the outcome is unknown: %v", resp)
	}
}
