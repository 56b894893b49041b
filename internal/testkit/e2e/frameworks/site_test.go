package frameworks

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// site is a web application with two processes, which reach each node through a proxy. The path of a request to the application
// lists the steps of its handler, and the response has the fields that the handler has loaded.
// The step "wait" sends a request to a proxy.
type site struct {
	framework string
	nodes     []*e2e.Node
	apps      [2]string // the URLs of the processes
	processes [2]*e2e.Process
	traps     sync.Map       // from "METHOD KEY" to the trap that handles the next such request at a proxy
	db        *client.Client // uses the last node, which keeps running

	blackholes sync.Map // from a node to the *e2e.Blackhole that has replaced it
}

// trap handles a request instead of the node.
type trap func(w http.ResponseWriter, r *http.Request, node http.Handler)

// The points at which a request can be paused.
const (
	inHandler   = "POST" // after the session was loaded
	beforeWrite = "PUT"  // after the store's last read
)

func forEachFramework(t *testing.T, startCluster func(*testing.T) []*e2e.Node, test func(*testing.T, *site)) {
	for framework, language := range map[string]string{"express": "js", "django": "python"} {
		t.Run(framework, func(t *testing.T) {
			dir := installedProject(t, language)
			s := &site{framework: framework, nodes: startCluster(t)}
			var err error
			s.db, err = client.New(client.Config{Endpoints: []string{"http://" + s.nodes[len(s.nodes)-1].HTTP}})
			must(t, err)
			t.Cleanup(s.db.Close)
			var proxies []string
			for _, node := range s.nodes {
				proxies = append(proxies, s.startProxy(t, node))
			}
			script := `exec node express_app.mjs "$@"`
			if framework == "django" {
				e2e.WriteFile(t, dir+"/manual_settings.py", manualExample(t, "python", proxies...))
				script = `rm -rf __pycache__; exec python django_app.py "$@"`
			}
			for i := range s.apps {
				port := lab.AllocatePorts(t, 0)
				s.apps[i] = "http://" + e2e.Addr(port) + "/"
				s.processes[i] = start(t, dir, script, append([]string{strconv.Itoa(port)}, proxies...)...)
				awaitResponse(t, s.processes[i], s.apps[i]+"read", "")
			}
			test(t, s)
		})
	}
}

func (s *site) startProxy(t *testing.T, node *e2e.Node) string {
	transport := &http.Transport{MaxIdleConnsPerHost: parallelRequests}
	t.Cleanup(transport.CloseIdleConnections)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.HTTP})
	proxy.Transport = transport
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hole, ok := s.blackholes.Load(node); ok {
			hole.(http.Handler).ServeHTTP(w, r)
		} else if handle, ok := s.traps.LoadAndDelete(methodOf(r) + " " + path.Base(r.URL.Path)); ok {
			handle.(trap)(w, r, proxy)
		} else {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// methodOf returns PUT for every write of a value, which the Python client sends as a POST.
func methodOf(r *http.Request) string {
	if r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/keys/") {
		return http.MethodPut
	}
	return r.Method
}

// response has the status 0 and the error as its body if the request has failed.
type response struct {
	status       int
	body, cookie string
}

func get(target, cookie string) response {
	request, err := http.NewRequest(http.MethodGet, target, nil)
	if err != nil {
		return response{body: err.Error()}
	}
	request.Header.Set("Cookie", cookie)
	request.Close = true // Go would repeat a request if a reused connection were closed without a response.
	r, err := lab.HTTP.Do(request)
	if err != nil {
		return response{body: err.Error()}
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	cookie, _, _ = strings.Cut(r.Header.Get("Set-Cookie"), ";")
	return response{r.StatusCode, string(text), cookie}
}

// visitor keeps the cookie of its login, also after a logout. Its methods may be called from any goroutine.
type visitor struct {
	*site
	t           *testing.T
	cookie, key string
}

func (s *site) logIn(t *testing.T) *visitor {
	v := &visitor{site: s, t: t}
	v.cookie = v.expectOK(get(s.apps[0]+"set=user", "")).cookie
	_, id, _ := strings.Cut(v.cookie, "=")
	id, _, _ = strings.Cut(strings.TrimPrefix(id, "s%3A"), ".") // Express signs the id.
	v.key = fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
	return v
}

func (v *visitor) expectOK(r response) response {
	v.t.Helper()
	if r.status/100 != 2 {
		v.t.Errorf("a request has failed: %+v", r)
	}
	return r
}

// isRefusal reports whether a response is the framework's way to tell the visitor of a refused save.
func (s *site) isRefusal(r response) bool {
	return r.status == map[string]int{"express": 0, "django": http.StatusBadRequest}[s.framework]
}

// visit sends a request to the first process, and returns the session's fields before the steps.
func (v *visitor) visit(steps string) (fields map[string]any) {
	v.t.Helper()
	if err := json.Unmarshal([]byte(v.expectOK(get(v.apps[0]+steps, v.cookie)).body), &fields); err != nil {
		v.t.Error(err)
	}
	return fields
}

func (v *visitor) setTrap(method string, handle trap) { v.traps.Store(method+" "+v.key, handle) }

// interleave sends a request to the second process, and pauses the request at a point while meanwhile runs.
func (v *visitor) interleave(point, steps string, meanwhile func()) response {
	v.t.Helper()
	paused, resume, done := make(chan struct{}), make(chan struct{}), make(chan response, 1)
	v.setTrap(point, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		close(paused)
		<-resume
		if point == beforeWrite {
			node.ServeHTTP(w, r)
		}
	})
	if point == inHandler {
		steps += "/wait=" + v.key
	}
	go func() { done <- get(v.apps[1]+steps, v.cookie) }()
	select {
	case r := <-done:
		v.t.Errorf("the request %s was not paused at its %s: %+v", steps, point, r)
		return r
	case <-paused:
	}
	func() {
		defer close(resume)
		meanwhile()
	}()
	return <-done
}

// keyURL returns the URL of the session's key at the last node, which keeps running.
func (v *visitor) keyURL() string {
	return "http://" + v.nodes[len(v.nodes)-1].HTTP + "/v1/types/consistent/buckets/" + v.framework + "-sessions/keys/" + v.key
}

// age leaves the session half an hour of its ten hours, so that the next request has to extend the expiry.
func (v *visitor) age() {
	key := client.Key{Type: "consistent", Bucket: v.framework + "-sessions", Key: v.key}
	stored, err := v.db.Get(v.t.Context(), key, client.GetOptions{})
	if err == nil {
		value := client.Value{ContentType: "text/plain", Body: stored.Values[0].Body, TTL: 30 * time.Minute}
		_, err = v.db.Put(v.t.Context(), key, value, client.PutOptions{Context: stored.Context})
	}
	if err != nil {
		v.t.Error(err)
	}
}

// hoursLeft returns the rounded time until the session's key expires.
func (v *visitor) hoursLeft() int {
	var stored struct{ Expires time.Time }
	if err := json.Unmarshal([]byte(get(v.keyURL()+"?format=json", "").body), &stored); err != nil {
		v.t.Error(err)
	}
	return int(time.Until(stored.Expires).Round(time.Hour).Hours())
}

// expectNoErrors fails if a handler or store has failed, except for a save that would have restored a removed field.
func (s *site) expectNoErrors(t *testing.T) {
	t.Helper()
	for _, p := range s.processes {
		for line := range strings.Lines(p.Stderr.String()) {
			if strings.Contains(line, "Error") && !strings.Contains(line, "Another request has removed the field") {
				t.Errorf("the application has logged an error: %s", line)
			}
		}
	}
}
