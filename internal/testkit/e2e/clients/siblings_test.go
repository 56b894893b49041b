package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// TestIdenticalSiblings reads and copies two identical siblings in every way that Go and the command offer.
func TestIdenticalSiblings(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	source := client.Bucket{Name: "source"}
	all := client.Quorum{W: "all"}
	for _, ttl := range []time.Duration{time.Hour, 0} {
		value := textValue("twin value")
		value.TTL = ttl
		_, err := c.admin.Put(t.Context(), source.Key("k"), value, client.PutOptions{Quorum: all, AddSibling: true})
		must(t, err)
	}
	run := func(line string, wantCode int) (stdout, stderr string) {
		t.Helper()
		p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: strings.Fields(line + " --endpoint " + c.urls[0])})
		if code != wantCode {
			t.Fatalf("%s: exit code %d with %q, want %d", line, code, p.Stderr.String(), wantCode)
		}
		return p.Stdout.String(), p.Stderr.String()
	}

	for resolve, want := range map[string]int{"": 1, client.ResolveSiblings: 2} {
		results, err := c.admin.BatchDo(t.Context(), source, []client.BatchOp{{Kind: client.BatchGet, Key: "k"}}, client.BatchOptions{Resolve: resolve})
		must(t, err)
		must(t, results[0].Err)
		var written *client.Object
		for range 2 {
			opts := client.PutOptions{Quorum: all, AddSibling: true, ReturnBody: true, Resolve: resolve}
			written, err = c.admin.Put(t.Context(), client.Key{Bucket: "written", Key: "k" + resolve}, textValue("v"), opts)
			must(t, err)
		}
		if len(results[0].Object.Values) != want || len(written.Values) != want {
			t.Errorf("Resolve %q: a batch returns %+v and a put %+v, want %d values", resolve, results[0].Object, written, want)
		}
	}

	exported, _ := run("export source", 0)
	file := filepath.Join(t.TempDir(), "records")
	must(t, os.WriteFile(file, []byte(exported), 0o600))
	const watch = "watch source --enable --since all --follow=false"
	for _, step := range []struct {
		line         string
		code, values int
	}{
		{"get source k", 0, 1},
		{"get source k --resolve siblings", 4, 2},
		{"keys source --values", 0, 1},
		{"keys source --values --resolve siblings", 0, 2},
		{"query source $key k --values", 0, 1},
		{"query source $key k --values --resolve siblings", 0, 2},
		{"load copy FILE", 0, 0},
		{"export copy", 0, 2},
		{"load copy FILE --replace", 0, 0},
		{"props copy resolve=lww", 0, 0},
		{"export copy", 0, 2},
		{"keys copy --values --resolve siblings", 0, 2},
		{"query copy $key k --values --resolve siblings", 0, 2},
		{"props single allow_mult=false", 0, 0},
	} {
		stdout, _ := run(strings.Replace(step.line, "FILE", file, 1), step.code)
		if strings.Count(stdout, "twin value") != step.values {
			t.Errorf("%s: got %q, want %d values", step.line, stdout, step.values)
		}
	}

	// A feed can repeat an event, so only the first event counts.
	for flags, want := range map[string]int{"--values": 1, "--values --keep-identical": 2, "": 2} {
		stdout, _ := run(watch+" --json "+flags, 0)
		_, event, _ := strings.Cut(stdout, `{"key"`)
		event, _, _ = strings.Cut(event, "\n")
		if strings.Count(event, `"vtag"`) != want {
			t.Errorf("watch %s: got %q, want %d values", flags, stdout, want)
		}
	}

	// A bucket without siblings gets the sibling that does not expire.
	for _, target := range []string{"single", "single --type consistent"} {
		run("load "+target+" "+file, 0)
		stdout, stderr := run("export "+target, 0)
		if strings.Count(stdout, "twin value") != 1 || strings.Contains(stdout, `"expires"`) || strings.Contains(stderr, "resolve") {
			t.Errorf("export %s: got %q and %q", target, stdout, stderr)
		}
	}
}
