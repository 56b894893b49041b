package recipes

import (
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func TestRecipesSurviveAnyFailedRequest(t *testing.T) {
	t.Parallel()
	node := startCluster(t)
	for _, r := range catalogue {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			testRecipe(t, node, r)
		})
	}
}

var computedVariable = regexp.MustCompile(`(\w+)=\$\(`)

// testRecipe runs a recipe without faults, and then with each fault at each request. Those runs
// start with leftover files and variables, as in a shell that has run the recipe before.
func testRecipe(t *testing.T, node string, r recipe) {
	constants, code := r.load(t)
	for _, name := range e2e.Submatches(computedVariable, code) {
		constants += name + "=1\n"
	}

	run := func(t *testing.T, dir string, index int, f fault) (outcome, []request) {
		g := startGateway(t, node)
		if r.setup != "" {
			mustPaste(t, g.url, constants+r.setup)
		}
		g.reset(index, f)
		result := paste(t, g.url, dir, constants+code)
		return result, g.recorded()
	}

	leftovers := t.TempDir()
	normal, normalRequests := run(t, leftovers, noRequest, fault{})
	if normal.exitCode != 0 || acceptedWrites(normalRequests) == 0 {
		t.Fatalf("the recipe fails without faults: %+v\n%s", normal, code)
	}

	forEachFault(t, normalRequests, func(t *testing.T, index int, f fault) {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(leftovers)); err != nil {
			t.Fatal(err)
		}
		result, requests := run(t, dir, index, f)
		if len(requests) <= index {
			t.Fatalf("the recipe has stopped before the fault: %+v", result)
		}

		if write, found := r.findUnsafeWrite(requests[index:], f); found {
			t.Errorf("%s %s was sent after the failure:\n%s", write.method, write.target, code)
		}

		isComplete := acceptedWrites(requests) >= acceptedWrites(normalRequests)
		if !isComplete && !r.showsFailure(result, normal, f) {
			t.Errorf("a write is missing, but the recipe shows no failure: %+v\n%s", result, code)
		}
	})
}

func acceptedWrites(requests []request) (count int) {
	for _, r := range requests {
		if r.isAccepted && !r.isRead() {
			count++
		}
	}
	return count
}

// findUnsafeWrite looks for a write that depends on the first of the requests, which has failed.
// A failed read must be followed by another read or by nothing, and a chain must stop writing.
func (r recipe) findUnsafeWrite(requests []request, f fault) (request, bool) {
	failed, later := requests[0], requests[1:]
	next := slices.IndexFunc(later, func(r request) bool { return !r.isRead() })
	if next < 0 {
		return request{}, false
	}

	followsFailedRead := failed.isRead() && next == 0
	isAcknowledgedWrite := !failed.isRead() && f.status == 200
	continuesChain := r.isChain && !isAcknowledgedWrite
	return later[next], followsFailedRead || continuesChain
}

func (r recipe) showsFailure(result, normal outcome, f fault) bool {
	showsStatus := f.status >= 400 && strings.Contains(result.stdout, fmt.Sprint("HTTP/1.1 ", f.status))
	lacksConfirmation := result.exitCode != 0 && !strings.Contains(result.stdout, r.confirmation)
	hasMessage := result.stderr != "" && result.stderr != normal.stderr
	return hasMessage || showsStatus || lacksConfirmation
}

func TestRecipesWithAwkwardData(t *testing.T) {
	t.Parallel()
	node := startCluster(t)

	t.Run("the last item is sold once", func(t *testing.T) {
		g := startGateway(t, node)
		constants, code := sale.load(t)
		mustPaste(t, g.url, constants+sale.setup)

		result := paste(t, g.url, t.TempDir(), constants+code+code)
		stock := mustPaste(t, g.url, constants+`curl -fsS "$STOCK"`)
		if stock != "0" || !strings.Contains(result.stderr, "sold out") {
			t.Errorf("two sales of one item leave the stock %q: %+v", stock, result)
		}
	})

	t.Run("a name that is taken keeps its owner", func(t *testing.T) {
		g := startGateway(t, node)
		constants, code := signUp.load(t)
		constants += constantAssignment.FindString(code)
		mustPaste(t, g.url, constants+putOne+`"$NAME"`)

		if owner := mustPaste(t, g.url, constants+code+`curl -fsS "$NAME"`); owner != "1" {
			t.Errorf("the output is %q, want only the first owner", owner)
		}
	})

	t.Run("a map stays if its copy differs", func(t *testing.T) {
		g := startGateway(t, node)
		constants, code := mapMove.load(t)
		mustPaste(t, g.url, constants+mapMove.setup)
		mustPaste(t, g.url, constants+strings.Replace(mapMove.setup, "views", "views-2", 1))

		if result := paste(t, g.url, t.TempDir(), constants+code); result.exitCode == 0 {
			t.Errorf("the move to a key that already has counters succeeds: %+v", result)
		}
		mustPaste(t, g.url, constants+"curl -fsS $MAPS/datatypes/views")
	})

	t.Run("the queue runs late and failed jobs", func(t *testing.T) {
		constants, code := queue.load(t)
		const (
			addLateJob = `curl -fsS -X PUT $JOBS/a -d late` + "\n"
			// The recipe fails to run a job without content.
			addBrokenJobs = `curl -fsS -X PUT "$JOBS/{b,c}" -H 'Content-Type: text/plain' -d ''` + "\n"
			repairJobs    = `curl -fsS -X PUT "$JOBS/{b,c}" -d repaired` + "\n"
			addJob        = `curl -fsS -X PUT $JOBS/d -d punctual` + "\n"
		)

		commands := constants + addBrokenJobs + addJob + code + "work\n" + addLateJob + repairJobs + "work; work; work; curl -fsS $JOBS"
		got := mustPaste(t, startGateway(t, node).url, commands)
		if want := "running: punctual\nrunning: late\nrunning: repaired\nrunning: repaired\n" + `{"keys":[]}`; got != want {
			t.Errorf("the output is %q, want %q", got, want)
		}
	})

	t.Run("the queue treats keys and jobs as text", func(t *testing.T) {
		constants, code := queue.load(t)
		for _, text := range []string{"*", "a b", "a[$(touch ran)]", "`touch ran`", "?prefix=a#", "{a,b}"} {
			g := startGateway(t, node)
			mustPaste(t, g.url, constants+fmt.Sprintf(`curl -fsS -X PUT $JOBS/'%s' -d '%s'`, url.PathEscape(text), text))

			// A pattern would match the file "other".
			got := mustPaste(t, g.url, constants+"touch other\n"+code+"ls; curl -fsS $JOBS")
			if want := "running: " + text + "\nother\n" + `{"keys":[]}`; got != want {
				t.Errorf("the output is %q, want %q", got, want)
			}
		}
	})
}
