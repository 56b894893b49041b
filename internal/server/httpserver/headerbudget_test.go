package httpserver

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/rawhttp"
)

// The budget fits one large header. Small headers and bodies are not charged.
func TestLargeHeadersShareMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }
		s, l := New(http.HandlerFunc(read), Config{HeaderMemory: 400_000}), rawhttp.Listen()
		rawhttp.Serve(t, s, NewListener(l, 0))
		const begin = "PUT / HTTP/1.1\r\nHost: x\r\n"
		large := begin + "Cookie: " + strings.Repeat("v", 100_000)
		ask := func(raw string, want int) {
			t.Helper()
			c := l.Dial() // It stays open, so the response must release the memory.
			t.Cleanup(func() { c.Close() })
			if r, body := rawhttp.Exchange(t, c, bufio.NewReader(c), raw); r.StatusCode != want {
				t.Errorf("%d %q, want %d", r.StatusCode, body, want)
			}
			synctest.Wait()
		}
		slow := l.Dial()
		if _, err := io.WriteString(slow, large); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		ask(large+"\r\n\r\n", 503)
		ask(begin+strings.Repeat("a:\r\n", 2000)+"\r\n", 503)
		ask(begin+"Content-Length: 500000\r\n\r\n"+strings.Repeat("v", 500_000), 200)
		// The first lines of the body arrive with the header.
		ask(begin+"Content-Length: 500000\r\n\r\n"+strings.Repeat("1\n", 250_000), 200)
		slow.Close()
		synctest.Wait()
		ask(large+"\r\n\r\n", 200)
		if used := s.headerBudget.used.Load(); used != 0 {
			t.Errorf("%d bytes are still charged", used)
		}
	})
}

func TestOnlyBytesLimitTheNumberOfHeaderLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := rawhttp.Listen()
		accept := func(http.ResponseWriter, *http.Request) {}
		rawhttp.Serve(t, New(http.HandlerFunc(accept), Config{}), NewListener(l, 0))

		for lines, want := range map[int]int{501: 200, 65_000: 200, 70_000: 431} {
			c := l.Dial()
			request := "GET / HTTP/1.1\r\nHost: x\r\n" + strings.Repeat("a:\r\n", lines) + "\r\n"
			if r, _ := rawhttp.Exchange(t, c, bufio.NewReader(c), request); r.StatusCode != want {
				t.Errorf("%d lines: got %d, want %d", lines, r.StatusCode, want)
			}
			c.Close()
		}
	})
}
