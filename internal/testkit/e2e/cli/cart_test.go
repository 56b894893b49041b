package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// cartName has characters that the script must escape in a URL.
const cartName = "anna & bert/1?#"

// TestCartScript lets two writers read the same cart, and kills a node before their writes arrive.
// The phone's write must fail over, and the next write must merge the resulting siblings.
func TestCartScript(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "jq")
	d := lab.StartChaosDev(t, 3)
	d.AwaitHealthy(t)
	n1, n2, n3 := d.URLs()[0], d.URLs()[1], d.URLs()[2]

	// Neither the shell, jq nor curl may interpret these items.
	items := []string{"007", "true", `"tea" \n $(echo milk) *`, "@crème\nbrûlée", "-n"}
	finishCart(t, startCart(t, []string{n1}, "add", cartName, items[0]))

	killed := make(chan struct{})
	toN1 := startCartProxy(t, n1, killed)
	toN2 := startCartProxy(t, n2, killed)
	toN3 := startCartProxy(t, n3, killed)
	phone := startCart(t, []string{toN3.url, toN1.url}, "add", cartName, items[1])
	laptop := startCart(t, []string{toN2.url}, "add", cartName, items[2])
	firstAttempt := toN3.awaitWrite(t)
	toN2.awaitWrite(t)

	if err := d.Chaos("kill", "n3"); err != nil {
		t.Fatal(err)
	}
	close(killed)
	finishCart(t, phone)
	finishCart(t, laptop)
	expectCart(t, n1, items[:3])

	retry := toN1.awaitWrite(t)
	for _, name := range []string{"X-Cartwheel-Request-Id", "X-Cartwheel-Context"} {
		if retry.Get(name) == "" || retry.Get(name) != firstAttempt.Get(name) {
			t.Errorf("%s is %q in the first attempt, and %q in the retry", name, firstAttempt.Get(name), retry.Get(name))
		}
	}

	// This time, the phone's read finds the node down.
	phone = startCart(t, []string{n3, n1}, "add", cartName, items[3])
	laptop = startCart(t, []string{n2, n3}, "add", cartName, items[4])
	finishCart(t, phone)
	finishCart(t, laptop)
	expectCart(t, n2, items)

	finishCart(t, startCart(t, []string{n1}, "delete", cartName))
	expectCart(t, n2, nil)
}

// startCart runs a copy of the script, without the other files of the examples.
func startCart(t *testing.T, endpoints []string, args ...string) *e2e.Process {
	t.Helper()
	script := filepath.Join(t.TempDir(), "cart.sh")
	e2e.WriteFile(t, script, lab.ReadFile(t, "examples/cart/cart.sh"))

	return lab.WithBinary("bash").Start(t, e2e.Command{
		Args: append([]string{script}, args...),
		Env:  []string{"CARTWHEEL_ENDPOINT=" + strings.Join(endpoints, ",")},
	})
}

// finishCart waits for the script to succeed, and returns its output.
func finishCart(t *testing.T, script *e2e.Process) string {
	t.Helper()
	if code := script.Wait(t, e2e.ShortTimeout); code != 0 {
		t.Fatalf("cart.sh exited with code %d: %s", code, script.Stderr.String())
	}
	return script.Stdout.String()
}

func expectCart(t *testing.T, endpoint string, want []string) {
	t.Helper()
	output := finishCart(t, startCart(t, []string{endpoint}, "show", cartName))

	var got []string
	if err := json.Unmarshal([]byte(output), &got); err != nil {
		t.Fatalf("the cart %s is not an array of strings: %v", output, err)
	}
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("the cart contains %q, want %q", got, want)
	}
}

// cartProxy forwards requests to one node, and returns 502 if that node is down.
type cartProxy struct {
	url        string
	firstWrite chan http.Header
}

// startCartProxy starts a proxy that holds back all writes until release is closed.
func startCartProxy(t *testing.T, endpoint string, release <-chan struct{}) cartProxy {
	t.Helper()
	target, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.Transport = lab.HTTP.Transport
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, err error) {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}

	var once sync.Once
	firstWrite := make(chan http.Header, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			once.Do(func() { firstWrite <- r.Header.Clone() })
			select {
			case <-release:
			case <-t.Context().Done():
				return
			}
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	return cartProxy{url: server.URL, firstWrite: firstWrite}
}

// awaitWrite returns the headers of the first write that has reached the proxy.
func (p cartProxy) awaitWrite(t *testing.T) http.Header {
	t.Helper()
	select {
	case header := <-p.firstWrite:
		return header
	case <-time.After(e2e.ShortTimeout):
		t.Fatalf("no write has reached %s", p.url)
		return nil
	}
}
