package main

import (
	"errors"
	"io"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/monitor/health"
)

// Names of packages go, and the same words in a sentence or a path stay.
func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"storage: the objects are gone":                                   "the objects are gone",
		"open the store: node: storage: it is full":                       "open the store: it is full",
		"a.example: transport: no answer\nclient: gave up (ring: old)":    "a.example: no answer; gave up (old)",
		"storage: the objects belong to another node: put back the right": "the objects belong to another node: put back the right",
		"mkdir /srv/node: permission denied":                              "mkdir /srv/node: permission denied",
	} {
		if got := plain(errors.New(text)); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

// Scripts depend on the exit codes, so their numbers must not change.
func TestReleasedExitCodes(t *testing.T) {
	for _, tc := range []struct {
		name string
		err  error
		want int
	}{
		{"success", nil, 0},
		{"healthy", exitOf(health.Well), 0},
		{"failure", errors.New("failed"), 1},
		{"degraded", exitOf(health.Trouble), 1},
		{"unreachable", client.ErrUnreachable, 1},
		{"node not ready", &client.QuorumError{Message: "this node is not ready: starting"}, 1},
		{"node not ready for a list", &client.ListError{Message: "this node is not ready: starting"}, 1},
		{"rejected by a node", &client.StatusError{Status: 400}, 1},
		{"usage", usagef("invalid"), 2},
		{"rejected by the client", client.ErrBadRequest, 2},
		{"not found", &client.NotFoundError{}, 3},
		{"siblings", codeError(exitSiblings), 4},
		{"quorum", &client.QuorumError{Message: "R-value unsatisfied: 1/2"}, 5},
		{"incomplete list", &client.ListError{Message: "too few nodes"}, 5},
		{"repairing", exitOf(health.Mending), 6},
		{"partial backup", codeError(exitPartial), 7},
	} {
		if got := report(io.Discard, tc.err); got != tc.want {
			t.Errorf("%s: exit code %d, want %d", tc.name, got, tc.want)
		}
	}
}
