package exit

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
)

// Scripts depend on the exit codes, so their numbers must not change.
func TestReleasedExitCodes(t *testing.T) {
	notReady, listNotReady := errorsOfStartingNode(t)

	for _, tc := range []struct {
		name string
		err  error
		want int
	}{
		{"success", nil, 0},
		{"healthy", ForHealth(health.Healthy), 0},
		{"failure", errors.New("failed"), 1},
		{"degraded", ForHealth(health.Degraded), 1},
		{"unreachable", client.ErrUnreachable, 1},
		{"node not ready", notReady, 1},
		{"node not ready for a list", listNotReady, 1},
		{"rejected by a node", &client.StatusError{Status: 400}, 1},
		{"usage", Usagef("invalid"), 2},
		{"rejected by the client", client.ErrBadRequest, 2},
		{"not found", &client.NotFoundError{}, 3},
		{"siblings", Code(Siblings), 4},
		{"quorum", &client.QuorumError{Message: "R-value unsatisfied: 1/2"}, 5},
		{"incomplete list", &client.ListError{Message: "too few nodes"}, 5},
		{"repairing", ForHealth(health.Repairing), 6},
		{"partial backup", Code(Partial), 7},
		{"failed condition in an ordinary type", &client.StatusError{Status: 412}, 1},
		{"failed condition", &client.ConditionError{Err: &client.StatusError{Status: 412}}, 7},
		{"not applied", &client.QuorumError{NotApplied: true}, 5},
		{"unknown outcome in an ordinary type", &client.IndeterminateError{Err: client.ErrUnreachable}, 1},
		{"unknown outcome", &client.IndeterminateError{Err: &client.QuorumError{}, Linearizable: true}, 8},
	} {
		if got := Report(io.Discard, tc.err); got != tc.want {
			t.Errorf("%s: exit code %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestMessagesEscapeControlCharacters(t *testing.T) {
	var b strings.Builder
	output.Warn(&b, "key %s", hostileText)
	Report(&b, errors.New(hostileText))
	b.WriteString(errmsg.Brief(errors.New(hostileText)))
	if want := "key " + escapedText + "\ncartwheel: " + escapedText + "\n" + escapedText; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

const (
	hostileText = "a\x1b]0;title\a\r\u009b\u202e\xffé"
	escapedText = `a\x1b]0;title\x07\x0d\u009b\u202e\xffé`
)

// errorsOfStartingNode returns the errors of a read and of a list at a node that is not ready.
func errorsOfStartingNode(t *testing.T) (readErr, listErr error) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Cartwheel-Error-Code", "not_ready")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer node.Close()

	c, err := client.New(client.Config{Endpoints: []string{node.URL}, Retries: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	_, readErr = c.Get(t.Context(), client.Key{Bucket: "b", Key: "k"}, client.GetOptions{})
	for _, listErr = range c.Keys(t.Context(), client.Bucket{Name: "b"}, client.ListOptions{}) {
	}
	return readErr, listErr
}
