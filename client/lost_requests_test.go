package client

import (
	"strings"
	"testing"
	"time"
)

// Calls skip an unresponsive endpoint only while another endpoint responds.
func TestEndpointStopsRespondingAfterARefusalOrTwoLostRequests(t *testing.T) {
	const unresponsive, other = 0, 1
	record := map[string]func(*endpointPool){
		"lost":      func(e *endpointPool) { e.recordLostRequest(other, true) },
		"refused":   func(e *endpointPool) { e.recordLostRequest(other, false) },
		"responded": func(e *endpointPool) { e.recordResponse(other, time.Now()) },
	}

	for events, wantSkipped := range map[string]bool{
		"lost":                true,
		"lost lost":           false,
		"lost responded lost": true,
		"lost lost responded": true,
		"refused":             false,
		"refused lost":        false,
		"refused responded":   true,
	} {
		t.Run(events, func(t *testing.T) {
			e := newEndpointPool([]string{"a", "b"}, time.Minute, nil)
			defer e.cancelProbes()
			e.states[unresponsive].unresponsive = true

			for event := range strings.FieldsSeq(events) {
				record[event](e)
			}

			if got := e.isSkippedLocked(unresponsive); got != wantSkipped {
				t.Errorf("calls skip the unresponsive endpoint: %t, want %t", got, wantSkipped)
			}
		})
	}
}
