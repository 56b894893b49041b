package clients

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// outcome is what a user sees after one action in a tool.
type outcome struct {
	failed  bool
	message string
}

// action does one thing in a bucket. option is empty, or the option that the message of an earlier action has named.
type action func(t *testing.T, bucket, option string) outcome

// tool is one way to use a cluster.
type tool struct {
	name    string
	require func(t *testing.T) // skips the test if a program is missing; may be nil
	// put writes the text "second" to the key "k", which already has a value. query searches the misspelt index nmae_bin
	// for "Ann". count adds 5 to the counter "c".
	put, query, count         action
	emptyIndexOption          string // lets the query succeed; "" if the tool has no such option
	offersOnlyDeclaredIndexes bool   // the tool has no query in a bucket without declarations
}

// newTools has the tools that need only a URL. The build tag browser adds the web console.
var newTools = []func(url string) tool{curlTool, commandTool}

// TestToolsAgreeWithV1 sends a second write, a misspelt index and a counter through the tools other than the client packages.
// Each result must be that of /v1.
func TestToolsAgreeWithV1(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	url := c.urls[0]
	for _, newTool := range newTools {
		tool := newTool(url)
		t.Run(tool.name, func(t *testing.T) {
			if tool.require != nil {
				tool.require(t)
			}
			// agree runs an action in a new bucket, and then expects a value at a path below /v1.
			agree := func(do action, path, want string) {
				t.Helper()
				bucket := client.Bucket{Name: client.NewRequestID()}
				_, err := c.admin.Put(t.Context(), bucket.Key("k"), textValue("first"), client.PutOptions{})
				must(t, err)

				o := do(t, bucket.Name, "")
				got, err := lab.Get(url + "/v1" + fmt.Sprintf(path, bucket.Name))
				if o.failed || err != nil || !strings.Contains(string(got), want) {
					t.Errorf("the outcome is %+v, and /v1 returns %q (error: %v) instead of %q", o, got, err, want)
				}
			}
			agree(tool.put, "/buckets/%s/keys/k", "second")
			agree(tool.count, "/types/counters/buckets/%s/datatypes/c", `"value":5`)

			users := client.Bucket{Name: client.NewRequestID()}
			_, err := c.admin.Put(t.Context(), users.Key("k"), client.Value{ContentType: "application/json", Body: []byte(`{"name":"Ann"}`)}, client.PutOptions{})
			must(t, err)
			if !tool.offersOnlyDeclaredIndexes {
				if o := tool.query(t, users.Name, ""); !o.failed {
					t.Errorf("the query of an undeclared index has the outcome %+v", o)
				}
			}
			must(t, c.admin.DeclareIndex(t.Context(), client.BucketScope(users), "name_bin", "/name"))
			must(t, c.admin.AwaitIndex(t.Context(), client.BucketScope(users), "name_bin", nil))
			if o := tool.query(t, users.Name, ""); !o.failed || !strings.Contains(o.message, "nmae_bin") {
				t.Errorf("the query of a misspelt index must fail and name that index, but its outcome is %+v", o)
			} else if !strings.Contains(o.message, tool.emptyIndexOption) {
				t.Errorf("the error %q does not name the option %s", o.message, tool.emptyIndexOption)
			}
			if tool.emptyIndexOption != "" {
				if o := tool.query(t, users.Name, tool.emptyIndexOption); o.failed {
					t.Errorf("the query fails despite %s: %s", tool.emptyIndexOption, o.message)
				}
			}
		})
	}
}

// runProgram returns the outcome of a program, whose message is all of its output.
func runProgram(t *testing.T, program string, args ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), e2e.ShortTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = lab.ClientEnvironment()
	output, err := cmd.CombinedOutput()
	return outcome{err != nil, string(output)}
}

func curlTool(url string) tool {
	curl := func(method, path string, args ...string) action {
		return func(t *testing.T, bucket, _ string) outcome {
			return runProgram(t, "curl", append([]string{"-sS", "--fail-with-body", "-X", method, url + "/v1" + fmt.Sprintf(path, bucket)}, args...)...)
		}
	}
	return tool{
		name:    "curl",
		require: func(t *testing.T) { e2e.RequireTools(t, "curl") },
		put:     curl(http.MethodPut, "/buckets/%s/keys/k", "-d", "second"),
		query:   curl(http.MethodGet, "/buckets/%s/index/nmae_bin/Ann"),
		count:   curl(http.MethodPost, "/types/counters/buckets/%s/datatypes/c", "--json", "5"),
	}
}

func commandTool(url string) tool {
	command := func(line string) action {
		return func(t *testing.T, bucket, option string) outcome {
			args := strings.Fields(fmt.Sprintf(line, bucket) + " --endpoint " + url + " " + option)
			p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: args})
			return outcome{code != 0, p.Stderr.String()}
		}
	}
	return tool{
		name:  "command",
		put:   command("put %s k second"),
		query: command("query %s nmae_bin Ann"), emptyIndexOption: "--allow-empty",
		count: command("incr %s c 5"),
	}
}
