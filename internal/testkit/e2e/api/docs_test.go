package api

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestReadme runs the examples of the README and the introductory pages, one page after another on the same cluster. The
// tutorial comes last, because it kills a node.
func TestReadme(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "jq")
	run, steps := lab.SessionRunner(t, lab.StartChaosDev(t, 3)), 0
	for _, document := range []string{
		"README.md", "docs/concepts/consistency.md", "docs/concepts/vector-clocks.md", "docs/start/curl.md", "docs/start/tutorial.md",
	} {
		s, err := e2e.ParseSession(lab.ReadFile(t, document))
		if err != nil {
			t.Fatalf("%s: %v", document, err)
		}
		if !slices.ContainsFunc(s, func(step e2e.Step) bool { return len(step.WantTexts) > 0 }) {
			t.Fatalf("%s shows no expected output for its session", document)
		}
		for _, problem := range run(s) {
			t.Errorf("%s, %s", document, problem)
		}
		steps += len(s)
	}
	t.Attr("readme_steps", fmt.Sprint(steps))
}

const metricsPage = "docs/reference/metrics.md"

// apiPages are the pages of the manual that describe the HTTP API.
var apiPages = []string{
	"docs/reference/data-api.md",
	"docs/reference/request-parameters.md",
	"docs/reference/bucket-properties.md",
	"docs/reference/riak-compatibility.md",
	"docs/develop/expiry-and-deletes.md",
	"docs/develop/lists-and-batches.md",
	"docs/develop/indexes.md",
	changesPage,
	"docs/reference/admin-api.md",
	metricsPage,
	"docs/develop/linearizable.md", // changes the ring version, which the earlier pages show
	"docs/develop/retries.md",      // creates a built-in type, which the earlier pages do not list
	"docs/reference/errors-and-limits.md",
}

// parseExamples returns the commands of a page together with the output that the page shows.
func parseExamples(t *testing.T, page string) e2e.Session {
	t.Helper()
	s, err := e2e.ParseConsole(lab.ReadFile(t, page))
	if err != nil {
		t.Fatalf("%s: %v", page, err)
	}
	return s
}

// TestAPIDocument runs every command on the API pages and compares its output with the page. The pages share a cluster,
// but each page has its own shell and working directory. The test also checks that the documented metrics are exactly
// those that a node serves.
func TestAPIDocument(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "jq", "pgrep")
	d := lab.StartDev(t)
	d.AwaitReady(t)
	steps := 0
	for _, page := range apiPages {
		s := parseExamples(t, page)
		for _, problem := range d.RunSession(t, s, t.TempDir(), "http://"+d.HTTPAddr(0)) {
			t.Errorf("%s, %s", page, problem)
		}
		steps += len(s)
	}
	metrics, err := lab.Get("http://" + d.HTTPAddr(0) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	served, documented := e2e.Submatches(servedMetric, string(metrics)), e2e.Submatches(documentedMetric, lab.ReadFile(t, metricsPage))
	for _, name := range slices.Concat(served, documented) {
		if !slices.Contains(documented, name) || !slices.Contains(served, name) {
			t.Errorf("the metric %s is documented: %t, is served: %t", name, slices.Contains(documented, name), slices.Contains(served, name))
		}
	}
	t.Attr("api_document_steps", fmt.Sprint(steps))
}

// TestAPIDocumentPagesAreIndependent checks that no two API pages use the same bucket. Otherwise an example could depend on
// data from another page, and would pass in TestAPIDocument but fail for a reader who starts on its page.
func TestAPIDocumentPagesAreIndependent(t *testing.T) {
	t.Parallel()
	usedBy := map[string]string{}
	for _, page := range apiPages {
		for _, bucket := range e2e.Submatches(bucketInURL, parseExamples(t, page).Script("")) {
			if other, used := usedBy[bucket]; used && other != page {
				t.Errorf("the examples of both %s and %s use the bucket %s", other, page, bucket)
			}
			usedBy[bucket] = page
		}
	}
	if len(usedBy) == 0 {
		t.Error("found no bucket in the examples")
	}
}

var (
	servedMetric     = regexp.MustCompile(`(?m)^# TYPE (cartwheel_[a-z_]+) `)
	documentedMetric = regexp.MustCompile("`(cartwheel_[a-z_]+)[`{]")
	bucketInURL      = regexp.MustCompile(`(?:/buckets/|/riak/|bucket=)([\w-]+)`)
)

// TestRiakHTTPCompatibility runs a script of the curl commands that a Riak user would try.
func TestRiakHTTPCompatibility(t *testing.T) {
	t.Parallel()
	const script = "internal/testkit/e2e/testdata/riakuser.sh"
	s, err := e2e.ParseSession(e2e.SessionFence + "\n" + lab.ReadFile(t, script) + "```\n")
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	for i := range s {
		s[i].Line-- // Do not count the fence that was added above.
	}
	for _, problem := range lab.RunSession(t, s) {
		t.Errorf("%s, %s", script, problem)
	}
	t.Attr("riak_user_steps", fmt.Sprint(len(s)))
}

// TestAPIDocumentCoversAllOperations checks that the manual shows a curl command and its output for
// every operation in openapi.yaml. TestAPIDocument runs these commands.
func TestAPIDocumentCoversAllOperations(t *testing.T) {
	t.Parallel()
	operations := parseOperations(lab.ReadFile(t, "httpapi/openapi.yaml"))
	if len(operations) < 25 {
		t.Fatalf("openapi.yaml has only the operations %v", operations)
	}
	var examples e2e.Session
	for _, page := range apiPages {
		examples = append(examples, parseExamples(t, page)...)
	}
	for _, missing := range undocumentedOperations(operations, examples) {
		t.Errorf("no API page shows a curl command and its output for %s", missing)
	}
}

func TestUndocumentedOperationsAreFound(t *testing.T) {
	t.Parallel()
	operations := parseOperations("paths:\n  /b/{b}:\n    parameters:\n    get:\n    put:\n    head:\n  /b/{b}/p:\n    get:\n    delete:\n  /types/{t}/buckets/{b}:\n    get:\n")
	shown := []string{"HTTP/1.1 200 OK"}
	s := e2e.Session{
		{Commands: "curl -sI 'http://127.0.0.1:8098/b/x?y=z'\n", WantLines: shown},
		{Commands: "curl -s http://127.0.0.1:8108/b/x/p -X DELETE\n", WantLines: shown},
		{Commands: "curl -s http://127.0.0.1:8108/b/x -X PUT\n"}, // does not count, because it shows no output
	}
	if got, want := undocumentedOperations(operations, s), []string{"PUT /b/{b}", "GET /b/{b}/p"}; !slices.Equal(got, want) {
		t.Errorf("missing %q, want %q", got, want)
	}
}

// parseOperations returns "METHOD path" for each operation of an OpenAPI document. It omits HEAD,
// which every GET route supports, and the bucket routes below /types, which duplicate the routes
// without a bucket type.
func parseOperations(openapi string) (operations []string) {
	path := ""
	for line := range strings.Lines(openapi) {
		name, _, _ := strings.Cut(strings.TrimRight(line, "\n"), ":")
		switch {
		case strings.HasPrefix(name, "  /"):
			path = strings.TrimSpace(name)
		case strings.HasPrefix(path, "/types/{t") && strings.Contains(path, "/buckets"):
		case slices.Contains([]string{"    get", "    put", "    post", "    delete"}, name) && path != "":
			operations = append(operations, strings.ToUpper(strings.TrimSpace(name))+" "+path)
		}
	}
	return operations
}

var (
	curlTarget    = regexp.MustCompile(`curl [^\n]*?http://127\.0\.0\.1:\d+(?:/v1)?(/[^'"?\s)]*)`)
	curlMethod    = regexp.MustCompile(` -X ([A-Z]+)`)
	pathParameter = regexp.MustCompile(`\\\{[a-z]+\\\}`)
)

// undocumentedOperations returns the operations for which the session has no curl command with
// expected output. Without -X, a command counts as POST if it sends a body, and as GET otherwise.
func undocumentedOperations(operations []string, s e2e.Session) (missing []string) {
	var seen []string
	for _, step := range s {
		target := curlTarget.FindStringSubmatch(step.Commands)
		if target == nil || len(step.WantLines) == 0 {
			continue
		}
		method := "GET"
		if named := curlMethod.FindStringSubmatch(step.Commands); named != nil {
			method = named[1]
		} else if strings.Contains(step.Commands, " -d ") || strings.Contains(step.Commands, " --data") {
			method = "POST"
		}
		seen = append(seen, method+" "+target[1])
	}
	for _, operation := range operations {
		pattern := regexp.MustCompile("^" + pathParameter.ReplaceAllString(regexp.QuoteMeta(operation), `[^/]+`) + "$")
		if !slices.ContainsFunc(seen, pattern.MatchString) {
			missing = append(missing, operation)
		}
	}
	return missing
}

const changesPage = "docs/develop/change-feed.md"
