package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/testkit/rawhttp"
)

// commonRequests are requests as common clients send them, all of which must take the fast path.
// Their queries tell [runScript] how to respond.
var commonRequests = []string{
	"GET /buckets/b/keys/k?w5 HTTP/1.1\r\nHost: 127.0.0.1:8098\r\nUser-Agent: curl/7.88.1\r\nAccept: */*\r\n\r\n",
	"PUT /buckets/b/keys/a%2Fb?r&s204 HTTP/1.1\r\nHost: [::1]:8098\r\nContent-Length: 3\r\nContent-Type: text/plain\r\nAccept-Encoding: gzip\r\n\r\nabc",
	"POST /riak/b?r&w9 HTTP/1.1\r\nhost: db\r\nconnection: keep-alive\r\nx-riak-index-a_bin: ä\r\nx-riak-index-a_bin: 2\r\ncontent-length: 2\r\n\r\n{}",
	"HEAD /buckets/b/keys/k?l5000 HTTP/1.1\r\nHost: db\r\nConnection: Keep-Alive\r\nIf-None-Match: \"x\"\r\n\r\n",
	"DELETE /buckets/b/keys/k?s404&w3000&f&w1 HTTP/1.1\r\nHost: db\r\nX-Riak-Vclock: a85h==\r\nContent-Length: 0\r\n\r\n",
}

// runScript performs the steps that the request's query lists, and writes everything that a handler
// can observe to seen.
func runScript(w http.ResponseWriter, r *http.Request, seen io.Writer) {
	fmt.Fprintf(seen, "%s %q %q %q %q %s %q %q %d %v\n", r.Method, r.RequestURI, r.URL, r.URL.Path, r.URL.RawPath, r.Proto, r.Host, r.Header, r.ContentLength, r.Close)
	responded := false
	for step := range strings.SplitSeq(r.URL.RawQuery, "&") {
		kind := strings.TrimRight(step, "0123456789")
		n, _ := strconv.ParseUint(step[len(kind):], 10, 14)
		responded = responded || kind == "w" || kind == "f"
		switch kind {
		case "r":
			if !responded {
				body, err := io.ReadAll(r.Body)
				fmt.Fprintf(seen, "%q %v\n", body, err)
			}
		case "s":
			w.WriteHeader(int(min(max(n, 200), 599)))
		case "l":
			w.Header().Set("Content-Length", fmt.Sprint(n))
		case "t":
			w.Header().Set("Content-Type", "a/b\r\nX: y")
		case "c":
			w.Header().Set("Connection", "close")
		case "w":
			wrote, err := w.Write(bytes.Repeat([]byte("v"), int(n)))
			fmt.Fprintln(seen, wrote, err)
		case "f":
			fmt.Fprintln(seen, http.NewResponseController(w).Flush())
		case "p":
			fmt.Fprintln(seen, http.NewResponseController(w).Flush())
			panic(http.ErrAbortHandler)
		}
	}
}

// cannedConn is a connection whose client has already sent all its input and half-closed.
type cannedConn struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func (s *cannedConn) Read(p []byte) (int, error)  { return s.in.Read(p) }
func (s *cannedConn) Write(p []byte) (int, error) { return s.out.Write(p) }

// runTranscript sends input to a server. It returns everything that the handlers and the client
// observe, and the number of requests that took the fast path.
func runTranscript(t *testing.T, cfg Config, input string) (transcript string, fast int) {
	var seen strings.Builder
	var methods []string
	c := &cannedConn{in: strings.NewReader(input)}
	synctest.Test(t, func(t *testing.T) {
		var far net.Conn
		c.Conn, far = net.Pipe()
		serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if methods = append(methods, r.Method); r.Context().Value(http.ServerContextKey) == nil {
				fast++
			}
			runScript(w, r, &seen)
		}), cfg).Inject(c)
		_, _ = io.Copy(io.Discard, far) // Wait until the server closes the connection.
	})
	// Parse the responses, because the two servers may split a body into different chunks.
	in := bufio.NewReader(&c.out)
	for _, method := range methods {
		r, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			break
		}
		body, err := io.ReadAll(r.Body)
		fmt.Fprintln(&seen, r.Proto, r.Status, r.Header, r.TransferEncoding, r.Close, len(body), strings.Trim(string(body), "v"), err)
	}
	_, _ = in.WriteTo(&seen)
	return seen.String(), fast
}

// compareWithNetHTTP checks that input has the same effect with and without the fast path. It
// returns the number of requests that took the fast path.
func compareWithNetHTTP(t *testing.T, input string) (fast int) {
	got, fast := runTranscript(t, Config{}, input)
	if want, switchedOff := runTranscript(t, Config{DisableFastPath: true}, input); got != want || switchedOff > 0 {
		t.Fatalf("%q\nthe fast path:\n%s\nnet/http:\n%s", input, got, want)
	}
	return fast
}

func TestCommonRequestsTakeFastPath(t *testing.T) {
	if fast := compareWithNetHTTP(t, strings.Join(commonRequests, "")); fast != len(commonRequests) {
		t.Errorf("%d of %d requests took the fast path", fast, len(commonRequests))
	}
}

func randomRequest(random *rand.Rand) string {
	one := func(of ...string) string { return of[random.IntN(len(of))] }
	rarely := func(mostly string, others ...string) string {
		return one(mostly, one(mostly, one(mostly, one(others...))))
	}
	s := rarely(one("GET", "HEAD", "PUT", "POST", "DELETE"), "get", "PATCH", "\r\nGET", "") + " " + rarely("/k", "//a//", "/%zz", "/a b", "http://h/", "/ä#") + "?"
	for range random.IntN(5) {
		s += one("r", "r", "s204", "s304", "s499", "l0", "l5", "l5000", "t", "w0", "w5", "w2048", "w5000", "f", rarely("t", "c", "p")) + "&"
	}
	s = rarely(s, strings.TrimSuffix(s, "?"), s+"?", s+"a=%20#b")
	s += rarely(" HTTP/1.1\r\n", " HTTP/1.0\r\n", " HTTP/1.1\n", " HTTP/1.1 \r\n") + rarely("Host: h\r\n", "", "Host:\r\n", "Host: a/b\r\n", "HOST:h \r\n")
	s += one("", rarely("a-b:  c d \r\nA-B:\r\n", "Host: i\r\n", "Transfer-Encoding: chunked\r\n", "transfer-encoding : chunked\r\n", "Content-Length: 1\r\n",
		"A: b\r\n c\r\n", "A: b\nContent-Length: 1\r\n", "A: \x00\r\n", "A:\tb\r\n", ": b\r\n", "Connection: close\r\n", "Expect: x\r\n", "Pragma: no-cache\r\n"))
	return s + one("\r\n", "Content-Length: "+rarely("5", "05", "+5", "-0", "5, 5", "", "4", "9", "300000")+"\r\n\r\n0\r\n\r\n")
}

func TestFastPathMatchesNetHTTP(t *testing.T) {
	const connections = 2000
	random, fast := rand.New(rand.NewPCG(1, 1)), 0
	for range connections {
		fast += compareWithNetHTTP(t, randomRequest(random)+randomRequest(random)+randomRequest(random))
	}
	if fast < connections {
		t.Errorf("only %d requests took the fast path", fast)
	}
}

func FuzzFastPath(f *testing.F) {
	random := rand.New(rand.NewPCG(2, 2))
	for _, request := range commonRequests {
		f.Add(request + randomRequest(random))
	}
	f.Fuzz(func(t *testing.T, input string) { compareWithNetHTTP(t, input) })
}

func TestShutdownCompletesRequestsInFlight(t *testing.T) {
	for _, cfg := range []Config{{}, {DisableFastPath: true}} {
		synctest.Test(t, func(t *testing.T) {
			s, l := New(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Minute) }), cfg), rawhttp.Listen()
			rawhttp.Serve(t, s, NewListener(l, 0))
			idle, stopped := l.Dial(), make(chan error, 1)
			rawhttp.Exchange(t, idle, bufio.NewReader(idle), commonRequests[0])
			busy, start := l.Dial(), time.Now()
			time.AfterFunc(time.Second, func() {
				short, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if s.Shutdown(short) == nil {
					t.Error("Shutdown has not waited")
				}
				if _, err := idle.Read(make([]byte, 1)); err != io.EOF || time.Since(start) > 2*time.Second {
					t.Errorf("the idle connection: %v after %v", err, time.Since(start))
				}
				stopped <- s.Shutdown(t.Context())
			})
			if r, _ := rawhttp.Exchange(t, busy, bufio.NewReader(busy), commonRequests[0]); r.StatusCode != http.StatusOK || !r.Close {
				t.Errorf("%s, closes: %v", r.Status, r.Close)
			}
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})
	}
}

// Clients of a key stream expect each chunk to be one JSON object.
func TestFlushedWriteIsOneChunk(t *testing.T) {
	for _, cfg := range []Config{{}, {DisableFastPath: true}} {
		synctest.Test(t, func(t *testing.T) {
			c := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { runScript(w, r, io.Discard) }), cfg).Dial()
			fmt.Fprint(c, "GET /?c&w4096&f&w4096&f HTTP/1.1\r\nHost: a\r\n\r\n")
			if got, err := io.ReadAll(c); err != nil || bytes.Count(got, []byte("\r\n1000\r\n")) != 2 {
				t.Errorf("%+v: %q, %v", cfg, bytes.ReplaceAll(got, []byte("v"), nil), err)
			}
		})
	}
}

// A client such as "nc -N" half-closes right after its request. The server may see the EOF before
// the handler has started.
func TestEarlyHalfCloseDoesNotCancelRequest(t *testing.T) {
	for _, version := range []string{"1.0", "1.1"} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			c := &cannedConn{Conn: near, in: strings.NewReader("DELETE / HTTP/" + version + "\r\nHost: a\r\n\r\n")}
			serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(watchInterval / 2)
				fmt.Fprint(w, "quick: ", r.Context().Err())
				FinishAfterHalfClose(r, true)
				time.Sleep(time.Second)
				fmt.Fprint(w, ", slow: ", r.Context().Err())
			}), Config{}).Inject(c)
			_, _ = io.Copy(io.Discard, far) // Wait until the server closes the connection.
			if got := c.out.String(); !strings.HasSuffix(got, "quick: <nil>, slow: <nil>") {
				t.Errorf("%q", got)
			}
		})
	}
}

// slowToClose lets all other goroutines run before it closes.
type slowToClose struct{ net.Conn }

func (c slowToClose) Close() error {
	time.Sleep(time.Millisecond)
	return c.Conn.Close()
}

// A handler interprets a cancelled context as a disconnected client, so its output is not a valid
// response.
func TestCloseSendsNoResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l := New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }), Config{}), rawhttp.Listen()
		rawhttp.Serve(t, s, NewListener(l, 0))
		near, far := net.Pipe()
		l.Inject(slowToClose{far})
		fmt.Fprint(near, commonRequests[0])
		synctest.Wait()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(near); len(got) > 0 || err != nil {
			t.Errorf("%q, %v", got, err)
		}
		s.Wait()
	})
}

// TLS writes during a read when the client requests a key update. If that write fails, all later
// writes fail too.
func TestWriteDeadlineIsResetAfterResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		served := make(chan *conn, 1)
		c := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			served <- sender.Of(r.Context()).(*conn)
		}), Config{WriteTimeout: time.Second}).Dial()
		rawhttp.Exchange(t, c, bufio.NewReader(c), commonRequests[0])
		go io.Copy(io.Discard, c)
		time.Sleep(time.Minute)
		if _, err := (<-served).Write([]byte("keys")); err != nil {
			t.Error(err)
		}
	})
}

func TestFastPathConnectionCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l := New(http.NotFoundHandler(), Config{}), rawhttp.Listen()
		rawhttp.Serve(t, s, NewListener(l, 0))
		c := l.Dial()
		in := bufio.NewReader(c)
		for i, request := range []string{commonRequests[0], "OPTIONS / HTTP/1.1\r\nHost: a\r\n\r\n"} {
			rawhttp.Exchange(t, c, in, request)
			if synctest.Wait(); s.FastPathConns() != 1-i {
				t.Errorf("%d after %q", s.FastPathConns(), request)
			}
		}
	})
}
