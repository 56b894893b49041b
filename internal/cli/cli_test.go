package cli_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/cli"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
)

func TestCommandsFailAgainstAMaintenancePage(t *testing.T) {
	srv := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<html>Back soon</html>")
	}))
	for _, args := range [][]string{
		{"put", "b", "k", "v"}, {"cluster", "pause"},
		{"backup", filepath.Join(t.TempDir(), "all.cwb"), "--retry-for", "1ms"},
	} {
		r := clitest.Run(t, "", append(args, "--endpoint", srv.URL)...)
		r.Expect(t, strings.Join(args, " "), exit.Failed, "", "does not come from a Cartwheel node", "any proxy in between")
	}
}

func TestUsageErrors(t *testing.T) {
	clitest.StartFakeNode(t)
	host := strings.TrimPrefix(os.Getenv(config.EndpointVariable), "http://")
	for _, tc := range []struct{ args, word string }{
		{"", "needs one of the commands"},
		{"gte", `did you mean "get"?`},
		{"frobnicate", "--help"},
		{"help nope", `unknown command "nope"`},
		{"help gte", `did you mean "get"?`},
		{"put b k v --request-id 12", `--request-id "12" is not 32 hex digits`},
		{"delete b k --request-id 0011223344556677889900112233445z", "32 hex digits"},
		{"get", "missing arguments; usage: cartwheel get BUCKET KEY"},
		{"get b", "missing"},
		{"get b k x", `unexpected argument "x"`},
		{"put b", "missing"},
		{"put b k v --frob", "unknown flag: --frob; see"},
		{"get b k --endpiont " + host, "unknown flag: --endpiont; did you mean --endpoint?"},
		{"get b k -endpoint " + host, "did you mean --endpoint?"},
		{"get b k -r 2", "did you mean --r?"},
		{"set add b k v", "cartwheel update --type sets"},
		{"expire b k 2", "cartwheel put --ttl"},
		{"ls b", `did you mean "keys"?`},
		{"import b file.csv", "cartwheel load BUCKET FILE"},
		{"repair", "repair is automatic"},
		{"repair --full b", "repair is automatic"},
		{"getendpoints b k", "cartwheel explain BUCKET KEY"},
		{"status --host " + host, "did you mean --endpoint?"},
		{"serve --host " + host, "did you mean --http?"},
		{"serve --seeds " + host, "did you mean --join?"},
		{"members", `use "cartwheel cluster members"`},
		{"bucket drop b --yes --prefix a --prefix b", "takes only one value"},
		{"bucket drop b --yes --prefix= --prefix b", "takes only one value"},
		{"restore dir --bucket b --prefix a --prefix b", "takes only one value"},
		{"export b --prefix a --prefix b", "takes only one value"},
		{"backup dir --bucket a --bucket b", "takes only one value"},
		{"load b - --key a --key b", "takes only one value"},
		{"restore dir --bucket b --prefix=", "--prefix is empty"},
		{"restore dir --prefix a", "--prefix needs --bucket"},
		{"snapshot save file", `use "cartwheel backup DIR"`},
		{"get b user: --prefix", "keys BUCKET --prefix PREFIX --values"},
		{"keys b user:*", "use --prefix PREFIX"},
		{"cluster decommission", `use "cartwheel cluster leave NAME"`},
		{"put b k v --meta novalue", `--meta "novalue" is not of the form name=value`},
		{"put b k v --timeout 5", `--timeout "5" is not a duration such as 500ms, 5s or 2m; see "cartwheel put --help"`},
		{"keys b --limit x", `--limit "x" is not a whole number`},
		{"keys b --sort=x", `--sort "x" is not true or false`},
		{"props", "missing arguments"},
		{"props b w", `"w" is not of the form NAME=VALUE`},
		{"props b w=1 w=2", "w is given twice"},
		{"props b w=1 --reset", "--reset"},
		{"status --json --watch", "--watch"},
		{"get b k --endpoint ftp://" + host, "ftp://" + host},
		{"get b k --context-only --json", "--context-only"},
		{"load b", "missing"},
		{"load b - --clients 0", "--clients 0"},
		{"load b - --clients 5000", "--clients 5000"},
		{"load b - --retry-for=-1s", "negative"},
		{"status x", "unexpected argument"},
		{"explain b", "missing"},
		{"version x", "unexpected argument"},
	} {
		got := clitest.Run(t, "", strings.Fields(tc.args)...)
		if got.Code != exit.Usage || !strings.Contains(got.Stderr, tc.word) {
			t.Errorf("%q: exit code %d, %q; want %d and %q", tc.args, got.Code, got.Stderr, exit.Usage, tc.word)
		}
	}
	for _, args := range [][]string{{"get", "", "k"}, {"keys", ""}, {"type", "show", ""}, {"get", "b", "k", "--timeout=-1s"}} {
		if got := clitest.Run(t, "", args...); got.Code != exit.Usage || got.Stderr == "" || strings.Contains(got.Stderr, "bad request") {
			t.Errorf("%q: %+v", args, got)
		}
	}
	if got := clitest.Run(t, "", "get", "--help"); got.Code != exit.OK || !strings.Contains(got.Stdout, "BUCKET KEY") {
		t.Errorf("help: %+v", got)
	}
	if got := clitest.Run(t, "", "help", "load"); got.Code != exit.OK || !strings.Contains(got.Stdout, "after finishing the requests in flight") {
		t.Errorf("help load: %+v", got)
	}
}

// The help must show the built-in defaults, even if the environment overrides them.
func TestHelpShowsDefaults(t *testing.T) {
	node, control := os.Getenv(config.EndpointVariable), os.Getenv(config.ChaosVariable) // set by clitest.Main
	for _, args := range []string{"--help", "chaos --help"} {
		if got := clitest.Run(t, "", strings.Fields(args)...); strings.Contains(got.Stdout, node) || strings.Contains(got.Stdout, control) || !strings.Contains(got.Stdout, "http://127.0.0.1:8098") {
			t.Errorf("%s:\n%s", args, got.Stdout)
		}
	}
}

func TestCommandsEscapeTextButNotData(t *testing.T) {
	const key = "a\u009b\u202e"
	clitest.ServeBucket(t, []string{key}, "siblings", func(string) string {
		return `{"key":"` + key + `","status":200,"context":"c","content_type":"text/plain; charset=utf-8","value":"v"}`
	})
	clitest.Run(t, "", "keys", "b").Expect(t, "keys", 0, key+"\n")
	clitest.Run(t, "", "export", "b").Expect(t, "export", 0, `{"key":"`+key+`","context":"c","value":"v"}`+"\n", "exported")

	page, err := archive.Encode(archive.Header{Cluster: "c", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	srv := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/props") {
			_, _ = io.WriteString(w, `{"props":{"note":"`+key+`"}}`)
			return
		}
		_, _ = w.Write(page)
	}))
	t.Setenv(config.EndpointVariable, srv.URL)
	if r := clitest.Run(t, "", "props", "b", "--json"); !strings.Contains(r.Stdout, `a\u009b\u202e`) {
		t.Errorf("props: got %+v", r)
	}
	r := clitest.Run(t, "", "backup", "-")
	if _, _, err := archive.ReadPage(strings.NewReader(r.Stdout)); err != nil {
		t.Errorf("backup: got %+v: %v", r, err)
	}
}

// A command that is waiting for input must exit at the first signal.
func TestCommandsThatReadCanBeInterrupted(t *testing.T) {
	f := clitest.StartFakeNode(t)
	for _, args := range [][]string{{"put", "b", "k"}, {"load", "b", "-"}} {
		r, w := io.Pipe()
		ctx, cancel := context.WithCancel(t.Context())
		var out, errs bytes.Buffer
		code := make(chan int, 1)
		go func() { code <- cli.Run(ctx, clitest.Version, args, r, &out, &errs) }()
		// The write returns once the command is reading its input.
		if _, err := w.Write([]byte("\n")); err != nil {
			t.Fatal(err)
		}
		cancel()
		if got := <-code; got != exit.Failed || !bytes.Contains(errs.Bytes(), []byte("interrupted")) {
			t.Errorf("%v: exit code %d, %s", args, got, &errs)
		}
		_ = w.Close()
	}
	if len(f.Puts) > 0 {
		t.Error("half a value was stored")
	}
}

func TestCompletion(t *testing.T) {
	clitest.ServeProperties(t)
	for args, want := range map[string]string{
		"get f": "fig fruit", "get fr": "fruit", "get fruit ": "apple", "get fruit apple ": "", "props fruit w": "w=", "props fruit w=1 n": "n_val=",
		"type show ": "default t", "keys --type ": "default t", "chaos kill ": "n1", "chaos cut n1 ": "n1", "status ": "", "stat": "status", "serve ": "",
	} {
		words := strings.Split(args, " ")
		got := clitest.Run(t, "", append([]string{"__complete"}, words...)...)
		list, _, _ := strings.Cut(got.Stdout, ":")
		var names []string
		for line := range strings.Lines(list) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
			names = append(names, name)
		}
		if strings.Join(names, " ") != want {
			t.Errorf("%q completes to %q, want %q", args, names, want)
		}
	}
	t.Setenv(config.EndpointVariable, clitest.RefusingAddress(t))
	if got := clitest.Run(t, "", "__complete", "get", ""); got.Code != 0 || !strings.HasPrefix(got.Stdout, ":4") {
		t.Errorf("without a node: %+v", got)
	}
}

func TestListFlagRefusesSeveralLines(t *testing.T) {
	r := clitest.Run(t, "", "load", "b", "-", "--numbers", "height\nwidth")
	r.Expect(t, "two lines", exit.Usage, "", "commas instead of line breaks")
}
