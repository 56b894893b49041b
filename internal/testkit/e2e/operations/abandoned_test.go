package operations

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// curlWrites lists the three writes of each kind of key, as arguments of curl. The first write precedes the fault. Each
// increment of the counter has its own pair of digits, so the total shows how often each increment was applied.
var curlWrites = map[string][3]string{
	"put":     {"-XPUT --json 1", "-XPUT --json 2", "-XPUT --json 3"},
	"lww":     {"-XPUT --json 1", "-XPUT --json 2", "-XPUT --json 3"},
	"rewrite": {"-XPUT --json 1", "-XDELETE", "-XPUT --json 3"},
	"delete":  {"-XPUT --json 1", "-XPUT --json 2", "-XDELETE"},
	"set":     {`--json {"add":"x"}`, `--json {"remove":"x"}`, `--json {"add":"x"}`},
	"counter": {"--json 1", "--json 100", "--json 10000"},
}

// curlWriter writes one key sequentially, without contexts or request ids.
type curlWriter struct {
	kind, path string
	addrs      []string // the nodes, or one proxy
	attempts   [3]int
	abandoned  int       // the attempts that reached --max-time
	leaseEnd   time.Time // when the longest lease of a forwarded second write expires
	faultEnd   time.Time // when the victim died or woke up
	isRacing   bool      // whether the victim may have stored the second write while curl still waited
}

// write repeats a write until it is acknowledged. It turns to the next address whenever curl has used up its retries.
func (w *curlWriter) write(t *testing.T, step int) {
	for deadline := time.Now().Add(e2e.ShortTimeout); ; w.addrs = slices.Concat(w.addrs[1:], w.addrs[:1]) {
		args := strings.Fields("-q -fsS --max-time 2 --retry 1 -w status=%{http_code} " + curlWrites[w.kind][step])
		curl := exec.CommandContext(t.Context(), "curl", append(args, "http://"+w.addrs[0]+w.path)...)
		curl.Env = lab.Environment()
		output, err := curl.CombinedOutput()
		out := string(output)
		w.attempts[step] += strings.Count(out, "curl: (")
		w.abandoned += strings.Count(out, "curl: (28)")
		if err == nil {
			w.attempts[step]++
			return
		} else if write := curlWrites[w.kind][step]; write == "-XDELETE" && strings.Contains(out, "status=404") ||
			strings.Contains(write, "remove") && strings.Contains(out, "status=412") {
			return // An earlier attempt has removed the key or the element.
		} else if time.Now().After(deadline) {
			t.Errorf("write %d of %s was never acknowledged: %v: %s", step+1, w.path, err, out)
			return
		}
		e2e.Sleep(t.Context(), 100*time.Millisecond) // A refused connection must not cause a busy loop.
	}
}

// classify reads the key from all its owners, and returns the name of the outcome with the response.
func (w *curlWriter) classify(t *testing.T, nodes []*e2e.Node) (outcome, body string) {
	var r response
	e2e.Eventually(t, e2e.ShortTimeout, "all owners of "+w.path+" respond", func() error {
		if r = sendRequest(t, "GET", nodes[0].HTTP, w.path+"?r=3&pr=3", "", "Host", "localhost"); r.status >= 500 {
			return fmt.Errorf("status %d: %s", r.status, r.body)
		}
		return nil
	})
	hasLast, hasMore := r.body == "3" || r.status == 409 && strings.Contains(r.body, `"json":3`), r.status == 409
	switch w.kind {
	case "delete":
		hasLast, hasMore = r.status == 404 || w.isRacing && w.attempts[1] > 1 || w.attempts[0] > 1, r.status != 404
	case "set":
		hasLast = strings.Contains(r.body, `"value":["x"]`)
	case "counter":
		var c struct{ Value int }
		hasLast = json.Unmarshal([]byte(r.body), &c) == nil
		for step, count := range []int{c.Value % 100, c.Value / 100 % 100, c.Value / 10000} {
			hasLast, hasMore = hasLast && count >= 1 && count <= w.attempts[step], hasMore || count > 1
		}
	}
	switch isForwarded := len(nodes) > 3; {
	case !hasLast && isForwarded && (w.kind == "lww" || w.kind == "set") && w.leaseEnd.After(w.faultEnd):
		return "unavoidable_within_lease", r.body
	case !hasLast:
		return "wrong", r.body
	case hasMore && w.attempts == [3]int{1, 1, 1}: // A node has repeated the write, or a read has missed its quorum.
		return "sibling_without_curl_retry", r.body
	case hasMore:
		return "unavoidable_second_write", r.body
	}
	return "exact", r.body
}

// startBehindProxies starts a cluster with the last-write-wins bucket "lww", and both proxies in front of all its nodes. It returns
// the addresses of each route to the cluster.
func startBehindProxies(t *testing.T, size int) (nodes []*e2e.Node, routes map[string][]string) {
	nodes, routes = lab.StartCluster(t, size), map[string][]string{}
	r := sendRequest(t, "PUT", nodes[0].HTTP, "/v1/buckets/lww/props", `{"allow_mult":false}`,
		"Host", "localhost", "Content-Type", "application/json")
	if r.status >= 300 {
		t.Fatalf("set the properties: %d %s", r.status, r.body)
	}
	for _, n := range nodes {
		routes["direct"] = append(routes["direct"], n.HTTP)
		e2e.Eventually(t, e2e.ShortTimeout, n.Name+" has the properties", func() error {
			if body, err := lab.Get("http://" + n.HTTP + "/v1/buckets/lww/props"); !strings.Contains(string(body), `"allow_mult":false`) {
				return fmt.Errorf("it returns %s, %v", body, err)
			}
			return nil
		})
	}
	for name, p := range proxies {
		routes[name] = []string{p.startForNodes(t, [3]*e2e.Node(nodes), func(config string) string {
			third := regexp.MustCompile(`.*10\.0\.0\.3:8098.*\n`)
			for _, n := range nodes[3:] {
				config = third.ReplaceAllStringFunc(config, func(line string) string {
					return line + strings.NewReplacer("10.0.0.3:8098", n.HTTP, " c ", " "+n.Name+" ").Replace(line)
				})
			}
			return config
		})}
	}
	return nodes, routes
}

// TestCurlRetriesKeepLaterWrites sends sequential writers through freezes and kills, directly and through both proxies. It
// counts the cases that docs/develop/retries.md lists as exceptions separately.
func TestCurlRetriesKeepLaterWrites(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "curl", "nginx", "haproxy")
	// A long freeze outlasts two attempts and a lease. The short freezes end just as curl gives up.
	const kill, long = 0, 11 * time.Second
	faults, copies := []time.Duration{long, kill}, 2
	if longtest.Enabled() {
		faults, copies = []time.Duration{long, kill, 2 * time.Second, long, 5 * time.Second, kill, long}, 4
	}
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			nodes, routes := startBehindProxies(t, size)
			var all []*curlWriter
			for round, freeze := range faults {
				victim := nodes[round%size]
				var writers []*curlWriter
				var wg sync.WaitGroup
				for i := range copies {
					for kind := range curlWrites {
						for route, addrs := range routes {
							w := &curlWriter{kind: kind, path: fmt.Sprintf("/v1/buckets/%s/keys/%s-%d-%d", kind, route, round, i)}
							if kind == "set" || kind == "counter" {
								w.path = fmt.Sprintf("/v1/types/%ss/buckets/b/datatypes/%s-%d-%d", kind, route, round, i)
							}
							w.addrs = slices.Concat(addrs[round%len(addrs):], addrs[:round%len(addrs)]) // A direct writer starts at the victim.
							writers = append(writers, w)
							wg.Go(func() { w.write(t, 0) })
						}
					}
				}
				wg.Wait()
				// The fault begins when the first second write is acknowledged, so it interrupts others. Most writers start after it.
				underway, begun := make(chan struct{}, len(writers)), make(chan struct{})
				for i, w := range writers {
					isEarly := i < len(writers)/3
					w.isRacing = isEarly || freeze != kill && freeze != long
					wg.Go(func() {
						if !isEarly {
							select {
							case <-begun:
							case <-t.Context().Done():
								return
							}
						}
						w.write(t, 1)
						w.leaseEnd = time.Now().Add(5 * time.Second)
						underway <- struct{}{}
						w.write(t, 2)
					})
				}
				t.Cleanup(wg.Wait)
				if <-underway; freeze == kill {
					victim.Stop(t, syscall.SIGKILL)
				} else {
					victim.Pause(t)
				}
				close(begun)
				e2e.Sleep(t.Context(), freeze)
				faultEnd := time.Now()
				victim.Signal(syscall.SIGCONT)
				if wg.Wait(); freeze == kill {
					victim.Start(t)
					victim.AwaitReady(t)
				}
				for _, n := range nodes {
					n.AwaitAlive(t, size)
				}
				for _, w := range writers {
					w.faultEnd = faultEnd
				}
				all = append(all, writers...)
			}
			e2e.Eventually(t, e2e.ShortTimeout, "the hints are delivered", func() error {
				if hints := e2e.HintsPending(t, nodes); hints > 0 {
					return fmt.Errorf("%d hints are pending", hints)
				}
				return nil
			})
			counts := map[string]int{"keys": len(all), "wrong": 0, "unavoidable_second_write": 0, "unavoidable_within_lease": 0}
			for _, w := range all {
				outcome, body := w.classify(t, nodes)
				counts[outcome]++
				counts["attempts"] += w.attempts[0] + w.attempts[1] + w.attempts[2]
				counts["abandoned_attempts"] += w.abandoned
				if outcome != "exact" {
					t.Logf("%s: %s had %v attempts, of which %d were abandoned, and reads %s", outcome, w.path, w.attempts, w.abandoned, body)
				}
			}
			for _, name := range slices.Sorted(maps.Keys(counts)) {
				t.Attr(name, fmt.Sprint(counts[name]))
			}
			if counts["wrong"] > 0 || counts["abandoned_attempts"] == 0 {
				t.Errorf("want no wrong keys and some abandoned attempts, got %v", counts)
			}
		})
	}
}

// socketClient writes requests to real sockets, so that a test decides when and how each connection closes.
type socketClient struct {
	t           *testing.T
	addr, token string
	tls         *tls.Config // nil without TLS
}

// dial connects to the node. With TLS it also completes one request, because a frozen node cannot shake hands.
func (s socketClient) dial() net.Conn {
	c, err := net.Dial("tcp", s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(e2e.ShortTimeout))
	if s.tls != nil {
		c = tls.Client(c, s.tls)
		s.send(c, "GET", "keys/missing", "")
		s.status(c)
	}
	return c
}

// send ignores errors, because a frozen node may not accept the whole request. The callers check what was stored.
func (s socketClient) send(c net.Conn, method, path, body string) {
	_, _ = fmt.Fprintf(c, "%s /v1/buckets/b/%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s", method, path, s.token, len(body), body)
}

func (s socketClient) write(c net.Conn, shape, key string) {
	if shape == "batch" {
		s.send(c, "POST", "batch", `{"op":"put","key":"`+key+`","value":"v"}`)
	} else {
		s.send(c, "PUT", "keys/"+key, strings.Repeat("v", map[string]int{"small": 1, "large": 1 << 20}[shape]))
	}
}

func (s socketClient) status(c net.Conn) int {
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		s.t.Fatalf("read a response: %v", err)
	}
	_, _ = io.Copy(io.Discard, r.Body)
	return r.StatusCode
}

func (s socketClient) get(key string) int {
	c := s.dial()
	defer c.Close()
	s.send(c, "GET", "keys/"+key, "")
	return s.status(c)
}

// TestClosedSockets checks how a node interprets the kernel's record of a close, which the tests in virtual time only simulate.
func TestClosedSockets(t *testing.T) {
	t.Parallel()
	shapes := []string{"small", "large", "batch"}
	for _, variant := range [][2]bool{{false, true}, {false, false}, {true, true}, {true, false}} {
		t.Run(fmt.Sprintf("tls=%t,lean-http=%t", variant[0], variant[1]), func(t *testing.T) {
			t.Parallel()
			n := lab.NewNode(t, "a", t.TempDir(), "--partitions=16", fmt.Sprint("--lean-http=", variant[1]))
			s := socketClient{t: t, addr: n.HTTP}
			if variant[0] {
				d := &deployment{t: t, dir: t.TempDir()}
				d.runStep(e2e.Step{Commands: "cartwheel certs init a=127.0.0.1"})
				n.Args = append(n.Args, "--certs", filepath.Join(d.dir, "a"))
				s.token = "Authorization: Bearer " + strings.TrimSpace(d.readFile("admin.token")) + "\r\n"
				s.tls = &tls.Config{ServerName: "localhost", RootCAs: x509.NewCertPool()}
				s.tls.RootCAs.AppendCertsFromPEM([]byte(d.readFile("ca", "ca.crt")))
			}
			n.Start(t)
			e2e.Eventually(t, e2e.ShortTimeout, "the node serves", func() error { return n.Stderr.CheckContains("the node serves clients") })

			// A slow machine can delay a close or stall the node, which then rightly refuses the write. One series must be complete.
			series := 0
			e2e.Eventually(t, e2e.ShortTimeout, "a healthy node stores the writes of clients that close at once", func() error {
				series++
				for _, shape := range shapes {
					half, full, key := s.dial(), s.dial(), fmt.Sprint(shape, series)
					s.write(full, shape, "closed-"+key)
					full.Close()
					s.write(half, shape, "half-closed-"+key)
					_ = half.(interface{ CloseWrite() error }).CloseWrite()
					status := s.status(half)
					half.Close()
					for i := 0; i < 20 && s.get("closed-"+key) != 200; i++ {
						e2e.Sleep(t.Context(), 100*time.Millisecond) // No response says when this write is stored.
					}
					if a, b := s.get("half-closed-"+key), s.get("closed-"+key); status >= 300 || a != 200 || b != 200 {
						return fmt.Errorf("%s: the half-closed write returns %d and reads as %d, and the closed write reads as %d",
							shape, status, a, b)
					}
				}
				return nil
			})
			t.Attr("series_on_healthy_node", fmt.Sprint(series))

			leaving, waiting := []net.Conn{s.dial(), s.dial(), s.dial()}, []net.Conn{s.dial(), s.dial(), s.dial()}
			n.Pause(t)
			var left, sent sync.WaitGroup
			for i, shape := range shapes {
				sent.Go(func() { s.write(waiting[i], shape, "awaited-"+shape) })
				left.Go(func() {
					_ = leaving[i].SetWriteDeadline(time.Now().Add(2 * time.Second))
					s.write(leaving[i], shape, "abandoned-"+shape)
					e2e.Sleep(t.Context(), 2*time.Second) // The client waits as curl does with --max-time 2.
					leaving[i].Close()
				})
			}
			left.Wait()
			n.Signal(syscall.SIGCONT)
			sent.Wait()
			for i, shape := range shapes {
				if status, read := s.status(waiting[i]), s.get("awaited-"+shape); status >= 300 || read != 200 {
					t.Errorf("%s: the write of a client that waited returns %d and reads as %d, want it stored", shape, status, read)
				}
			}
			e2e.Sleep(t.Context(), time.Second) // Nothing shows that the node has finished with the abandoned requests.
			for _, shape := range shapes {
				if status := s.get("abandoned-" + shape); status != 404 {
					t.Errorf("%s: the abandoned write reads as %d, want 404", shape, status)
				}
			}
		})
	}
}

// During a pause, the kernel completes connections that the node accepts only afterwards. The node must tell them from new ones.
func TestHalfCloseAfterAPause(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells a node when a connection was opened")
	}
	n := lab.StartCluster(t, 1)[0]
	s := socketClient{t: t, addr: n.HTTP}
	halfClose := func(key string) net.Conn {
		c := s.dial()
		s.write(c, "small", key)
		_ = c.(*net.TCPConn).CloseWrite() // If this fails, so does the read of the response.
		return c
	}

	// A slow machine can stall the node again, which then rightly refuses the second write.
	e2e.Eventually(t, e2e.ShortTimeout, "the node serves the first connection after a pause", func() error {
		n.Pause(t)
		during := halfClose("during")
		e2e.Sleep(t.Context(), 3*time.Second)
		n.Signal(syscall.SIGCONT)
		if status := s.status(during); status != http.StatusServiceUnavailable {
			t.Fatalf("a write that was half-closed during the pause returns %d, want 503", status)
		}

		e2e.Sleep(t.Context(), 100*time.Millisecond) // The kernel's times are only exact to 10 ms.
		if status := s.status(halfClose("after")); status != http.StatusNoContent {
			return fmt.Errorf("the half-closed write returns %d", status)
		}
		return nil
	})
}
