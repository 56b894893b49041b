package operations

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const proxyPage = "docs/operate/load-balancers.md"

// proxy is one kind of proxy, configured as in proxyPage.
type proxy struct {
	program string
	listen  string                              // in the configuration, before the port
	whole   func(documented, dir string) string // a configuration that runs in a directory
	args    func(file, dir string) []string
	ready   func(addr string) error // nil: plainReady
}

var proxies = map[string]proxy{
	"nginx": {
		program: "nginx", listen: "listen ",
		whole: func(documented, dir string) string {
			var paths strings.Builder
			for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
				fmt.Fprintf(&paths, "%s_temp_path %s/%s;\n", kind, dir, kind)
			}
			return "daemon off; master_process off; pid " + dir + "/pid; error_log stderr;\nevents {}\nhttp {\naccess_log off;\n" +
				"gzip on; gzip_types text/plain;\n" + paths.String() + documented + "}\n"
		},
		args: func(file, dir string) []string { return []string{"-e", "stderr", "-p", dir, "-c", file} },
	},
	"haproxy": {
		program: "haproxy", listen: "bind ",
		whole: func(documented, _ string) string {
			return strings.Replace(documented, "mode http\n", "mode http\n    compression algo gzip\n    compression type text/plain\n", 1)
		},
		args: func(file, _ string) []string { return []string{"-db", "-f", file} },
	},
}

// start runs the proxy before a node, with the documented configuration after some change, and returns its address.
func (p proxy) start(t *testing.T, n *e2e.Node, change func(string) string) string {
	t.Helper()
	return p.startBefore(t, [3]*e2e.Node{n, n, n}, change)
}

func (p proxy) startBefore(t *testing.T, nodes [3]*e2e.Node, change func(string) string) string {
	t.Helper()
	path, err := exec.LookPath(p.program)
	if err != nil {
		t.Skipf("%s is not installed", p.program)
	}
	_, config, found := strings.Cut(lab.ReadFile(t, proxyPage), "\n```"+p.program+"\n")
	config, _, closed := strings.Cut(config, "```\n")
	addr := e2e.Addr(lab.AllocatePorts(t, 0))
	config = change(config)
	config, listens := replaceAll(config, regexp.MustCompile(regexp.QuoteMeta(p.listen)+`:?(80|443)\b`), p.listen+addr)
	servers := 0
	for i, n := range nodes {
		documented := fmt.Sprintf("10.0.0.%d:8098", i+1)
		servers += strings.Count(config, documented)
		config = strings.ReplaceAll(config, documented, n.HTTP)
	}
	if !found || !closed || listens != 1 || servers != 3 {
		t.Fatalf("%s has no configuration of %s for three nodes and port 80:\n%s", proxyPage, p.program, config)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, p.program+".conf")
	e2e.WriteFile(t, file, p.whole(config, dir))
	// A program of the lab, so that it ends with it.
	program := filepath.Join(filepath.Dir(lab.Binary), p.program+strconv.Itoa(len(config))+filepath.Base(filepath.Dir(dir)))
	e2e.CopyPrograms(t, path, program)
	run := exec.Command(program, p.args(file, dir)...)
	out := &e2e.Output{}
	run.Stdout, run.Stderr = out, out
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = run.Process.Kill()
		_ = run.Wait() // killed
		if t.Failed() {
			t.Log(out.String())
		}
	})
	ready := p.ready
	if ready == nil {
		ready = plainReady
	}
	e2e.Eventually(t, e2e.ShortTimeout, p.program+" passes requests on", func() error {
		if err := ready(addr); err != nil {
			return fmt.Errorf("%w\n%s", err, out.String())
		}
		return nil
	})
	return addr
}

func plainReady(addr string) error {
	_, err := lab.Get("http://" + addr + "/readyz")
	return err
}

func replaceAll(s string, what *regexp.Regexp, by string) (string, int) {
	return what.ReplaceAllLiteralString(s, by), len(what.FindAllString(s, -1))
}

// answer is one that a test has read to its end.
type answer struct {
	status int
	header http.Header
	body   string
}

// through sends a request to an address, as a client that knows it by the proxy's name.
func through(t *testing.T, method, addr, path, body string, headers ...string) answer {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Host = "carts.example"
	if body != "" {
		r.Header.Set("Content-Type", "text/plain")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	got, err := lab.HTTP.Do(r)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	defer got.Body.Close()
	read, err := io.ReadAll(got.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	return answer{got.StatusCode, got.Header, string(read)}
}

// TestBehindProxy runs the documented configurations of real proxies, and does through them what proxies are known to spoil.
func TestBehindProxy(t *testing.T) {
	t.Parallel()
	for name, p := range proxies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := lab.StartCluster(t, 1, "--allow-host", "carts.example")[0]
			addr := p.start(t, n, func(s string) string { return s })
			const key = "/buckets/b/keys/"
			want := func(what string, a answer, status int) {
				t.Helper()
				if a.status != status {
					t.Errorf("%s: %d %.300s, want %d", what, a.status, a.body, status)
				}
			}

			want("a key with a slash and a plus", through(t, "PUT", addr, key+"a%2Fb%2Bc", "1"), 204)
			want("the same at the node", through(t, "GET", n.HTTP, key+"a%2Fb%2Bc", ""), 200)

			links := strings.Repeat(`</buckets/b/keys/other>; riaktag="friend", `, 400) + `</buckets/b/keys/last>; riaktag="x"`
			large := strings.Repeat("x", 40_000)
			want("headers of 57 KB", through(t, "PUT", addr, key+"large", "1", "Link", links, "X-Riak-Meta-Large", large), 204)
			got := through(t, "GET", addr, key+"large", "")
			want("the same read", got, 200)
			if !strings.Contains(got.header.Get("Link"), links) || got.header.Get("X-Riak-Meta-Large") != large {
				t.Error("the headers have changed on the way")
			}

			want("a value", through(t, "PUT", addr, key+"tagged", strings.Repeat("v", 500)), 204)
			tag := through(t, "GET", addr, key+"tagged", "", "Accept-Encoding", "gzip").header.Get("ETag")
			if !strings.HasPrefix(tag, `W/"`) {
				t.Errorf("the proxy compresses and leaves the tag as it is: %s", tag)
			}
			want("read unless it is the same", through(t, "GET", addr, key+"tagged", "", "If-None-Match", tag), 304)
			want("put unless it is there", through(t, "PUT", addr, key+"tagged", "w", "If-None-Match", tag), 412)
			want("put in its place, which a weak tag does not name", through(t, "PUT", addr, key+"tagged", "w", "If-Match", tag), 412)
			strong := strings.TrimPrefix(tag, "W/")
			want("put in its place", through(t, "PUT", addr, key+"tagged", "w", "If-Match", strong), 204)

			made := through(t, "POST", addr, "/buckets/b/keys", "v")
			want("a key of the node's choice", made, 201)
			want("where it is", through(t, "GET", addr, made.header.Get("Location"), ""), 200)
			want("a batch", through(t, "POST", addr, "/buckets/b/batch", `{"op":"get","key":"large"}`, "Content-Type", "application/x-ndjson"), 200)
			want("a named write", through(t, "PUT", addr, key+"named", "v", "Idempotency-Key", "1"), 204)

			page := "http://carts.example:8080"
			want("the proxy's own page", through(t, "POST", addr, key+"page", "v", "Host", "carts.example:8080", "Origin", page), 204)
			want("a foreign page", through(t, "POST", addr, key+"page", "v", "Origin", "http://foreign.example"), 403)
			want("a rebound name", through(t, "GET", addr, key+"page", "", "Host", "rebind.example"), 421)
		})
	}
}

// TestListBreaksBehindProxy kills a node that streams a list. Over HTTP/1.0, which nginx speaks unless told otherwise, the
// end of the connection is the end of the answer: only its text says that it is not whole.
func TestListBreaksBehindProxy(t *testing.T) {
	t.Parallel()
	n := lab.StartCluster(t, 1, "--allow-host", "carts.example")[0]
	addr := proxies["nginx"].start(t, n, func(s string) string { return strings.Replace(s, "proxy_http_version 1.1;", "", 1) })
	// More names than all buffers on the way hold.
	for i := range 8 {
		var lines strings.Builder
		for j := range 1000 {
			fmt.Fprintf(&lines, `{"op":"put","key":"%d-%d-%s","value":""}`+"\n", i, j, strings.Repeat("k", 4000))
		}
		if a := through(t, "POST", addr, "/buckets/b/batch", lines.String(), "Content-Type", "application/x-ndjson"); a.status != 200 || strings.Count(a.body, `"status":204`) != 1000 {
			t.Fatalf("a batch: %d %.300s", a.status, a.body)
		}
	}
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.(*net.TCPConn).SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(c, "GET /buckets/b/keys?keys=stream HTTP/1.1\r\nHost: carts.example\r\nConnection: close\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	first := make([]byte, 1000)
	if _, err := io.ReadFull(c, first); err != nil || !strings.Contains(string(first), " 200 OK\r\n") || !strings.Contains(string(first), `{"keys":["`) {
		t.Fatalf("%v: %s", err, first)
	}
	n.Signal(syscall.SIGKILL)
	rest, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasSuffix(string(rest), "\r\n0\r\n\r\n") {
		t.Error("nginx tells that the answer is not whole, so this test shows nothing")
	}
	if strings.Contains(string(rest), `{"keys":[]}`) || len(rest) > 8*1000*4000 {
		t.Errorf("a broken list of %d bytes looks complete: %.200s", len(rest), rest[max(0, len(rest)-200):])
	}
}

// TestProxyRepeatsUnderOneName has nginx send a PUT twice, as the first node that gets it goes away.
func TestProxyRepeatsUnderOneName(t *testing.T) {
	t.Parallel()
	ids := make(chan string, 10)
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut {
			return
		}
		ids <- r.Header.Get("X-Cartwheel-Request-Id")
		if len(ids) == 1 {
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(node.Close)
	addr := proxies["nginx"].start(t, &e2e.Node{HTTP: node.Listener.Addr().String()}, func(s string) string { return s })
	if a := through(t, "PUT", addr, "/buckets/b/keys/k", "v"); a.status != 200 {
		t.Fatalf("%d %s", a.status, a.body)
	}
	if first, second := <-ids, <-ids; first != second || len(first) != 32 {
		t.Errorf("the same write came under the names %q and %q", first, second)
	}
}
