package cli

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestClientCommands tests the commands for objects, lists and bucket types against a cluster. It
// runs the examples from their help texts, then checks their output and exit codes, and finally
// runs them while one node is down.
func TestClientCommands(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, n.HTTP)
	}
	c := commandRunner{endpoint: "CARTWHEEL_ENDPOINT=" + strings.Join(endpoints, ",")}
	c.checkHelpExamples(t, commandsWithExamples...)
	if t.Failed() {
		return
	}
	c.checkBucketTypes(t)
	c.checkLists(t)
	c.checkErrors(t)
	c.checkHelpExamples(t, "incr", "update")
	c.checkDataTypes(t)
	checkTypedClient(t, endpoints)
	nodes[2].Kill()
	c.checkWithNodeDown(t)
}

// commandRunner runs commands against one cluster. The field endpoint is the NAME=value pair that
// selects the cluster.
type commandRunner struct{ endpoint string }

func (c commandRunner) run(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: args, Env: []string{c.endpoint}})
	return p.Stdout.String(), p.Stderr.String(), code
}

// expect runs a command and checks its exit code and its exact standard output. The standard error
// must contain all the words, or be empty if no words are given.
func (c commandRunner) expect(t *testing.T, args []string, code int, stdout string, words ...string) {
	t.Helper()
	out, errs, got := c.run(t, args...)
	if got != code || out != stdout || len(words) == 0 && errs != "" {
		t.Errorf("%q: exit code %d, output %q; want %d, %q\nerrors: %s", args, got, out, code, stdout, errs)
	}
	for _, w := range words {
		if !strings.Contains(errs, w) {
			t.Errorf("%q: the error output %q lacks %q", args, errs, w)
		}
	}
}

// commandsWithExamples lists the commands whose help examples are run. The order matters, because
// later examples use the data of earlier ones.
var commandsWithExamples = []string{
	"put", "get", "explain", "delete", "type create", "type update", "type list", "type show", "keys", "buckets", "count", "props", "status",
}

// checkHelpExamples runs the examples in the help text of each command.
func (c commandRunner) checkHelpExamples(t *testing.T, commands ...string) {
	t.Helper()
	e2e.RequireTools(t, "bash")
	for _, name := range commands {
		help, _, code := c.run(t, append(strings.Fields(name), "--help")...)
		_, rest, found := strings.Cut(help, "\nExamples:\n")
		block, _, ends := strings.Cut(rest, "\n\n")
		if code != 0 || !found || !ends {
			t.Errorf("%s --help: exit code %d, no examples in\n%s", name, code, help)
			continue
		}
		for line := range strings.Lines(block) {
			if !strings.Contains(line, "cartwheel "+name) {
				t.Errorf("%s --help: the example %q is for another command", name, line)
			}
			ctx, cancel := context.WithTimeout(t.Context(), e2e.ShortTimeout)
			bash := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", line)
			bash.Env = append(lab.Environment(), "PATH="+filepath.Dir(lab.Binary)+":"+os.Getenv("PATH"), c.endpoint)
			out, err := bash.CombinedOutput()
			cancel()
			if err != nil {
				t.Errorf("%s --help: the example %q: %v\n%s", name, strings.TrimSpace(line), err, out)
			}
		}
	}
}

func (c commandRunner) checkBucketTypes(t *testing.T) {
	t.Helper()
	c.expect(t, []string{"type", "create", "solo", `{"props":{"n_val":1}}`}, 0, "")
	c.expect(t, []string{"type", "create", "solo"}, 1, "", "exists", "type update")
	c.expect(t, []string{"type", "update", "solo", `{"props":{"r":1}}`}, 0, "")
	c.expect(t, []string{"type", "update", "solo", `{"props":{"w":"foo"}}`}, 1, "", "the property w must be a number of replicas")
	c.expect(t, []string{"type", "update", "nope", `{"props":{"r":1}}`}, 3, "", "the bucket type nope does not exist")
	c.expect(t, []string{"type", "update", "default", `{"props":{"r":1}}`}, 1, "", "rejected")
	c.expect(t, []string{"type", "create", "solo", "r=1"}, 2, "", "not of the form")
	c.expect(t, []string{"type", "show", "nope"}, 3, "", "the bucket type nope does not exist")
	c.expect(t, []string{"type", "list"}, 0, "baskets\ndefault\nlikes\nlocks\nsolo\nvotes\n")
	var list struct{ Types []string }
	out, _, code := c.run(t, "type", "list", "--json")
	if err := json.Unmarshal([]byte(out), &list); err != nil || code != 0 || !slices.Equal(list.Types, []string{"baskets", "default", "likes", "locks", "solo", "votes"}) {
		t.Errorf("type list --json: %d, %q, %v", code, out, err)
	}
	var shown struct {
		Props struct {
			NVal int `json:"n_val"`
			R    int
			W    string
		}
	}
	out, _, code = c.run(t, "type", "show", "solo", "--json")
	if err := json.Unmarshal([]byte(out), &shown); err != nil || code != 0 || shown.Props.NVal != 1 || shown.Props.R != 1 || shown.Props.W != "quorum" {
		t.Errorf("type show --json: %d, %q, %v", code, out, err)
	}
	if out, _, code = c.run(t, "type", "show", "solo"); code != 0 || !strings.Contains(out, "\nn_val ") {
		t.Errorf("type show: %d, %q", code, out)
	}
}

// unusualKeys are keys that need escaping in URLs or JSON, in sorted order.
var unusualKeys = []string{"%41", "a b", "a/1", "grün", "line\nbreak", "\xff"}

func (c commandRunner) checkLists(t *testing.T) {
	t.Helper()
	c.expect(t, []string{"count", "odd", "--type", "solo"}, 0, "0\n")
	c.expect(t, []string{"keys", "odd", "--type", "solo", "--json"}, 0, "{\"keys\": []}\n")
	for _, k := range unusualKeys {
		c.expect(t, []string{"put", "odd", k, "v", "--type", "solo"}, 0, "")
		c.expect(t, []string{"put", "wide", k, "v"}, 0, "")
	}
	all := strings.Join(unusualKeys, "\n") + "\n"
	for _, in := range [][]string{{"odd", "--type", "solo"}, {"wide"}} {
		keys := append([]string{"keys"}, in...)
		c.expect(t, append(keys, "--sort"), 0, all)
		c.expect(t, append(keys, "--prefix", "a", "--sort"), 0, "a b\na/1\n")
		c.expect(t, append(keys, "--start", "a/", "--limit", "2"), 0, "a/1\ngrün\n")
		c.expect(t, append(keys, "--sort", "--json"), 0,
			"{\"keys\": [\n  \"%41\",\n  \"a b\",\n  \"a/1\",\n  \"grün\",\n  \"line\\nbreak\",\n  {\"base64\":\"/w==\"}\n]}\n")
		c.expect(t, append([]string{"count"}, in...), 0, "6\n")
	}
	c.expect(t, []string{"count", "odd", "--type", "solo", "--prefix", "a", "--json"}, 0, "{\n  \"type\": \"solo\",\n  \"bucket\": \"odd\",\n  \"count\": 2\n}\n")
	c.expect(t, []string{"buckets", "--type", "solo"}, 0, "odd\n")
	c.expect(t, []string{"buckets", "--sort", "--json"}, 0, "{\"buckets\": [\n  \"fruit\",\n  \"wide\"\n]}\n", "--type solo")
	c.expect(t, []string{"buckets", "--type", "votes"}, 0, "", "--type default")
}

// checkErrors checks the messages and exit codes of failed commands. If a node rejects a request,
// the command must pass on the node's message.
func (c commandRunner) checkErrors(t *testing.T) {
	t.Helper()
	for _, args := range []string{
		"get b k", "get b k --context-only", "get b k --vtag x", "put b k v", "delete b k", "keys b", "buckets", "count b",
	} {
		c.expect(t, append(strings.Fields(args), "--type", "nope"), 3, "", "the node rejected the request: Unknown bucket type: ", "nope")
	}
	c.expect(t, strings.Fields("put b k v --type nope"), 3, "", `"cartwheel type create"`)
	for _, args := range []string{"get wide grün --r 4", "get wide grün --context-only --r 4", "put wide grün v --w 4"} {
		c.expect(t, strings.Fields(args), 1, "", "the node rejected the request: The quorum ")
	}
	c.expect(t, []string{"get", "wide", "never"}, 3, "", "was not found")
	c.expect(t, []string{"get", "wide", "grün", "--vtag", "x"}, 3, "", "was not found")
	c.expect(t, []string{"keys"}, 2, "", "missing arguments")
	c.expect(t, []string{"keys", "b", "--limit=-1"}, 2, "", "negative")
}

// checkWithNodeDown checks the commands while one of three nodes is down. A list of a bucket with
// n_val=1 must fail instead of silently omitting that node's keys.
func (c commandRunner) checkWithNodeDown(t *testing.T) {
	t.Helper()
	c.expect(t, []string{"keys", "wide", "--sort"}, 0, strings.Join(unusualKeys, "\n")+"\n")
	c.expect(t, []string{"count", "wide"}, 0, "6\n")
	c.expect(t, []string{"count", "odd", "--type", "solo"}, 5, "", "partition", "cartwheel status")
	for _, args := range []string{"keys odd --type solo", "keys odd --type solo --sort", "keys odd --type solo --json", "buckets --type solo"} {
		out, errs, code := c.run(t, strings.Fields(args)...)
		if code != 5 || !strings.Contains(errs, "the list is incomplete") || !strings.Contains(errs, "partition") || json.Valid([]byte(out)) {
			t.Errorf("%s: exit code %d, output %q, errors %q", args, code, out, errs)
		}
	}
	c.expect(t, []string{"type", "list"}, 0, "baskets\ncounters\ndefault\nhlls\nlikes\nlocks\nmaps\nsets\nsolo\nvotes\n")
	out, errs, code := c.run(t, "get", "wide", "grün", "--context-only", "--pr", "3", "--timeout", "1m")
	if code != 5 || out != "" || !strings.Contains(errs, "the quorum PR=3 was not reached, because only 2 ") {
		t.Errorf("a read with an unsatisfiable quorum: exit code %d, output %q, errors %q", code, out, errs)
	}
}
