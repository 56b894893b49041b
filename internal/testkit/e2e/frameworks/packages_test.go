package frameworks

import (
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestClientArchives checks that the archives of "make package" install the same files as the READMEs' commands do.
func TestClientArchives(t *testing.T) {
	for language, script := range map[string]string{
		"js": `npm install ./*.tgz; npm ci; diff -r {"$1",.}/node_modules/cartwheel-client`,
		"python": `pip install ./*.whl; diff -r -x __pycache__ {"$1",.}/venv/lib/*/site-packages/cartwheel
			fields() { grep -E '^(Name|Version|Summary|Requires-.*):' "$1"/venv/lib/*/site-packages/cartwheel_client-*/METADATA; }
			ours=$(fields .); diff - <(fields "$1") <<<"$ours"`,
	} {
		t.Run(language, func(t *testing.T) {
			e2e.RequireTools(t, "diff", "sha256sum")
			dir := newProject(t, language)
			run(t, lab.Root, `go run ./internal/devtools/clientpack -out "$1" >"$1/sums"; cd "$1"; sha256sum -c sums`, dir)
			run(t, dir, script, installedProject(t, language))
		})
	}
}

func TestUnconfiguredJest(t *testing.T) {
	dir := installedProject(t, "js")
	run(t, dir, `ENDPOINT=$1 jest`, "http://"+startNodes(t, 1)[0].HTTP)
}

func TestTypeScriptNode16(t *testing.T) {
	run(t, installedProject(t, "js"), `cp typed.cts typed.mts; tsc --module node16 --strict --types node typed.?ts; node typed.cjs; node typed.mjs`)
}

func TestDjangoEngineContract(t *testing.T) {
	dir := installedProject(t, "python")
	run(t, dir, `python django_contract.py "$1"`, "http://"+startNodes(t, 1)[0].HTTP)
}

func TestExpressExampleOfTheManual(t *testing.T) {
	dir, port := installedProject(t, "js"), lab.AllocatePorts(t, 0)
	node := startNodes(t, 1)[0]
	program := strings.Replace(manualExample(t, "js", "http://"+node.HTTP), "(3000", "("+strconv.Itoa(port), 1)
	url := "http://" + e2e.Addr(port)
	awaitResponse(t, start(t, dir, `SESSION_SECRET=test exec node --input-type=module --eval "$1"`, program), url, "")
	if r := get(url, get(url, "").cookie); r.body != `{"visits":2}` {
		t.Errorf("the second visit returned %+v", r)
	}

	node.Kill()
	if r := get(url, ""); r.status != http.StatusInternalServerError {
		t.Errorf("a visit whose new session cannot be saved returned %+v", r)
	}
}

func TestFastAPIEndsAtFirstInterrupt(t *testing.T) {
	dir, port := installedProject(t, "python"), lab.AllocatePorts(t, 0)
	node := startNodes(t, 1)[0]
	node.MustPut(t, "/buckets/news/keys/first")
	app := start(t, dir, `ENDPOINT=$1 exec python -m uvicorn --port "$2" fastapi_app:app`, "http://"+node.HTTP, strconv.Itoa(port))
	awaitResponse(t, app, "http://"+e2e.Addr(port), "first")
	node.MustPut(t, "/buckets/news/keys/second")
	awaitResponse(t, app, "http://"+e2e.Addr(port), "second")

	lock := "http://" + node.HTTP + "/v1/types/consistent/buckets/locks/keys/reader"
	if r := get(lock, ""); r.status != http.StatusOK {
		t.Fatalf("the lock is not held: %+v", r)
	}
	if code := app.Stop(t, os.Interrupt); code != 0 || strings.Contains(app.Stderr.String(), "Traceback") {
		t.Errorf("the program has not shut down cleanly (exit code %d)", code)
	}
	if r := get(lock, ""); r.status != http.StatusNotFound {
		t.Errorf("the lock was not released: %+v", r)
	}
}
