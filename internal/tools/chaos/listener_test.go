package chaos

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// A connection with an invalid or missing handshake is closed, and does not delay other
// connections.
func TestListenerRejectsBadHandshakes(t *testing.T) {
	for name, sent := range map[string]string{
		"nothing": "", "half": "CWX", "other protocol": "GET / HTTP/1.1\r\n\r\n", "truncated address": "CWX1\xff" + strings.Repeat("x", 254),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memnet.New(memnet.Config{})
				n1, n3 := newTestNode(t, mem, "n1"), newTestNode(t, mem, "n3")
				stranger, err := mem.Host("n9").Dial(t.Context(), n3.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer stranger.Close()
				if _, err := stranger.Write([]byte(sent)); err != nil {
					t.Error(err)
				}
				n1.connect(t, n3)
				start := time.Now()
				if response, err := io.ReadAll(stranger); len(response) != 0 || err != nil {
					t.Errorf("got the response %q, %v", response, err)
				}
				if took := time.Since(start); took > handshakeTimeout {
					t.Errorf("rejected after %v", took)
				}
			})
		})
	}
}

func TestListenerLimitsPendingConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memnet.New(memnet.Config{})
		n3 := newTestNode(t, mem, "n3")
		rejected := 0
		for range maxPendingConns + 5 {
			c, err := mem.Host("n9").Dial(t.Context(), n3.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			synctest.Wait()
			c.SetReadDeadline(time.Now().Add(time.Millisecond))
			if _, err := c.Read(make([]byte, 1)); err == io.EOF {
				rejected++
			}
		}
		if rejected != 5 {
			t.Errorf("%d connections were rejected, want 5", rejected)
		}
	})
}

// Dial fails if the listener does not use a Network.
func TestDialFailsWithoutHandshake(t *testing.T) {
	for name, response := range map[string]string{"other protocol": "HTTP/1.1 400 Bad Request", "closed": ""} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memnet.New(memnet.Config{})
				n1 := newTestNode(t, mem, "n1")
				ln, err := mem.Host("n9").Listen("n9:80")
				if err != nil {
					t.Fatal(err)
				}
				defer ln.Close()
				go func() {
					c, err := ln.Accept()
					if err != nil {
						t.Error(err)
						return
					}
					_, _ = io.WriteString(c, response) // the dialer may have disconnected
					c.Close()
				}()
				if _, err := n1.Dial(t.Context(), "n9:80"); err == nil {
					t.Error("Dial succeeds")
				}
			})
		})
	}
}

// Only the peer address requires the handshake, because HTTP clients do not send it.
func TestOtherListenersHaveNoHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memnet.New(memnet.Config{})
		n3 := newTestNode(t, mem, "n3")
		ln, err := n3.Listen("n3:80")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		c, err := mem.Host("n9").Dial(t.Context(), "n3:80")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		a, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		if _, err := a.Write([]byte("HTTP")); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, 4)
		if _, err := io.ReadFull(c, got); err != nil || string(got) != "HTTP" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// Close closes all pending connections.
func TestListenerClose(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, n3 *testNode) {
		waiting, err := n2.Dial(t.Context(), n3.addr) // completes the handshake, but is never accepted
		if err != nil {
			t.Fatal(err)
		}
		defer waiting.Close()
		n3.SetCuts([]string{n1.addr}) // hold back the handshake response to n1
		failed := make(chan error, 1)
		go func() {
			_, err := n1.Dial(t.Context(), n3.addr)
			failed <- err
		}()
		awaitDelivery()
		for range 2 {
			if err := n3.ln.Close(); err != nil {
				t.Error(err)
			}
		}
		if _, err := n3.ln.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept = %v", err)
		}
		if _, err := waiting.Read(make([]byte, 1)); err == nil {
			t.Error("a pending connection stays open")
		}
		if len(failed) != 0 {
			t.Errorf("n1 saw the close despite the cut: %v", <-failed)
		}
		n3.SetCuts(nil)
		if err := <-failed; err == nil {
			t.Error("Dial succeeds at a closed listener")
		}
	})
}

func FuzzReadHandshake(f *testing.F) {
	for _, s := range []string{"", "CWX1", "CWX1\x00", "CWX1\x03n:1rest", "CWR1\x03n:1", "CWX1\xffshort"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		peer, err := readHandshake(r)
		if err != nil {
			return
		}
		used := b[:len(b)-r.Len()]
		if want := "CWX1" + string([]byte{byte(len(peer))}) + peer; string(used) != want {
			t.Errorf("%q was read from %q", peer, used)
		}
	})
}
