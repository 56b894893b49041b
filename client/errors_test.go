package client

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
)

func TestSentinelsThatDependOnTheCodeOrText(t *testing.T) {
	const notReady = "this node is not ready: it is starting"
	for _, test := range []struct {
		err  error
		want []error
	}{
		{&QuorumError{Message: notReady, code: "not_ready"}, []error{ErrNotReady}},
		{&ListError{Message: notReady, code: "not_ready"}, []error{ErrNotReady}},
		{&QuorumError{Message: "request timed out\nThe write may still become visible."}, []error{ErrServerTimeout}},
		{&ListError{Message: "timeout"}, []error{ErrServerTimeout}},
		{&QuorumError{Message: "W-value unsatisfied: 1/2\nBecause: n2: " + notReady}, nil},
		{&ListError{Message: "n2: timeout"}, nil},
		{&StatusError{Status: 400, Message: "Bad timeout value"}, []error{ErrBadRequest}},
		{&StatusError{Status: 409, Message: "write the result with its X-Riak-Vclock"}, nil},
		// A node's code takes precedence over its text, which may quote the client's input.
		{&StatusError{Status: 400, Code: "invalid_body", Message: `unknown field "X-Riak-Vclock"`}, []error{ErrBadRequest}},
		{&StatusError{Status: 400, Code: "invalid_context", Message: "reworded"}, []error{ErrBadContext, ErrBadRequest}},
		{(&response{status: 503, header: http.Header{headerErrorCode: {"starting"}}}).statusError(), []error{ErrNotReady}},
		{(&response{status: 503, header: http.Header{headerErrorCode: {"timeout"}}}).listError(), []error{ErrServerTimeout}},
		{(&batchResultLine{Status: 503, Code: "not_ready"}).toResponse(&response{}).statusError(), []error{ErrNotReady}},
	} {
		for _, sentinel := range []error{ErrNotReady, ErrServerTimeout, ErrBadContext, ErrBadRequest} {
			got, want := errors.Is(fmt.Errorf("wrapped: %w", test.err), sentinel), slices.Contains(test.want, sentinel)
			if got != want {
				t.Errorf("errors.Is(%q, %q) = %v, want %v", test.err, sentinel, got, want)
			}
		}
	}
}

func TestOnlyMissedQuorumsAreCalledSo(t *testing.T) {
	for want, err := range map[string]*QuorumError{
		"client: a:1: quorum not reached: W-value unsatisfied: 1/2": {Endpoint: "a:1", Message: "W-value unsatisfied: 1/2", Requirement: "W"},
		"client: a:1: too many requests are in flight on this node": {Endpoint: "a:1", Message: "too many requests are in flight on this node"},
	} {
		if err.Error() != want {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}
