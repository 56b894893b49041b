package datacmd_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cli"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

// writerFunc is a standard output that calls a function.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestWatch(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		switch r.URL.Query().Get("since") {
		case "all":
			_, _ = io.WriteString(w, `{"cursor":"c0"} {"key":"k%1B%FF","status":200,"refresh_at":"2030-01-01T00:00:00Z","value":"a\nb"} {"cursor":"c1","caught_up":true}`)
		case "c1":
			_, _ = io.WriteString(w, `{"key":"k","status":404} {"cursor":"c2"} {"key":"j","status":200} {"error":"trimmed","status":410}`)
		case "now":
			http.Error(w, "off", http.StatusConflict)
		default:
			w.Header().Set("X-Cartwheel-Error-Code", "invalid_cursor")
			http.Error(w, "the cursor is invalid", http.StatusBadRequest)
		}
		return true
	}
	path := filepath.Join(t.TempDir(), "cursor")
	args := []string{"watch", "b", "--since", "all", "--cursor-file", path}
	store := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expectFile := func(what, want string) {
		t.Helper()
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("after %s, the cursor file has %q (%v), want %q", what, got, err, want)
		}
	}
	clitest.Run(t, "", append(args, "--values", "--follow=false")...).Expect(t, "a first run", 0, "put\tk\\x1b\\xff\ta\\nb\n")
	expectFile("a first run", "c1\n")

	full := writerFunc(func([]byte) (int, error) { return 0, errors.New("the disk is full") })
	if code := cli.Run(t.Context(), clitest.Version, args, strings.NewReader(""), full, io.Discard); code != exit.Failed {
		t.Errorf("with a failing output, the exit code is %d", code)
	}
	expectFile("a failed output", "c1\n")

	store("\ufeffc1\r\n")
	clitest.Run(t, "", args...).Expect(t, "a 410", exit.Gone, "delete\tk\nput\tj\n", "trimmed; delete "+path)
	expectFile("a 410", "c2\n")
	clitest.Run(t, "", args...).Expect(t, "a foreign cursor", exit.Usage, "", path, "the cursor is invalid")
	store("my notes")
	clitest.Run(t, "", args...).Expect(t, "another file", exit.Usage, "", path, "does not contain a cursor")
	expectFile("a rejection", "my notes")

	store("")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	interrupting := writerFunc(func(p []byte) (int, error) { interrupt(); return len(p), nil })
	if code := cli.Run(ctx, clitest.Version, args, strings.NewReader(""), interrupting, io.Discard); code != exit.OK {
		t.Errorf("after Ctrl-C, the exit code is %d", code)
	}
	expectFile("Ctrl-C", "c1\n")

	clitest.Run(t, "", "watch", "b", "--since", "1h").Expect(t, "a duration", exit.Usage, "", "--since must be now, all, or a cursor")
	clitest.Run(t, "", "watch", "b").Expect(t, "a feed that is off", exit.Failed, "", "--enable")
	clitest.Run(t, "", "watch", "b", "--since", "all", "--json", "--follow=false").Expect(t, "JSON", 0, `{"cursor":"c0"}
{"key":{"base64":"axv/"},"values":[{"vtag":"","content_type":"","deleted":false}],"refresh_at":"2030-01-01T00:00:00Z"}
{"cursor":"c1","caught_up":true}
`)
}

func TestWatchEndsWithItsPipe(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
		_, _ = io.WriteString(w, `{"cursor":"c"}`)
		_ = reader.Close() // Only the first call succeeds.
		return true
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if code := cli.Run(ctx, clitest.Version, []string{"watch", "b"}, strings.NewReader(""), writer, io.Discard); code != exit.OK || ctx.Err() != nil {
		t.Errorf("got the exit code %d, and the context has the error %v", code, ctx.Err())
	}
}

// Each connection starts with a cursor, even if the node then fails again, so a cursor does not end an outage.
func TestWatchReportsOneOutageForRepeatedFailures(t *testing.T) {
	var requests atomic.Int32
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
		ending := `{"error":"too few members","status":503}`
		if requests.Add(1) > 3 {
			ending = `{"cursor":"c1","caught_up":true}`
		}
		_, _ = io.WriteString(w, `{"cursor":"c0"}`+ending)
		return true
	}

	got := clitest.Run(t, "", "watch", "b", "--since", "all", "--follow=false")

	const want = "cartwheel: the feed was interrupted, and will continue from its last cursor: too few members\n" +
		"cartwheel: the feed continues\n"
	if got.Code != exit.OK || got.Stderr != want {
		t.Errorf("%+v", got)
	}
}
