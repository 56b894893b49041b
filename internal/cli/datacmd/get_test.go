package datacmd

import (
	"io"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/cli/output"
)

func TestGetDoesNotEscapeValues(t *testing.T) {
	value := client.Value{Body: []byte(hostileText)}
	for _, obj := range []*client.Object{{Values: []client.Value{value}}, {Values: []client.Value{value, value}, Siblings: true}} {
		var stdout, stderr strings.Builder
		_ = getOutput{}.print(output.NewEscapingWriter(&stdout), &stderr, client.Key{Bucket: "b", Key: hostileText}, obj, nil)
		if strings.Count(stdout.String(), hostileText) != len(obj.Values) || strings.Contains(stderr.String(), "\x1b") {
			t.Errorf("standard output %q, standard error %q", stdout.String(), stderr.String())
		}
	}
}

const (
	hostileText = "a\x1b]0;title\a\r\u009b\u202e\xffé"
	escapedText = `a\x1b]0;title\x07\x0d\u009b\u202e\xffé`
)

// A final newline is added only on a terminal. Files and pipes get the value unchanged.
func TestGetAtTerminal(t *testing.T) {
	for _, tc := range []struct {
		terminal    bool
		value, want string
	}{{true, "", ""}, {true, "a", "a\n"}, {true, "a\n", "a\n"}, {false, "", ""}, {false, "a", "a"}} {
		var out strings.Builder
		obj := &client.Object{Values: []client.Value{{Body: []byte(tc.value)}}}
		err := getOutput{terminal: tc.terminal}.print(&out, io.Discard, client.Key{}, obj, nil)
		if err != nil || out.String() != tc.want {
			t.Errorf("%+v: got %q, %v", tc, out.String(), err)
		}
	}
}
