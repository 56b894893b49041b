package socket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"
)

func tcpPair() (near, far *net.TCPConn, err error) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, nil, err
	}
	defer l.Close()
	if near, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		return nil, nil, err
	}
	far, err = l.AcceptTCP()
	return near, far, err
}

func mustTCPPair(t *testing.T) (near, far *net.TCPConn) {
	near, far, err := tcpPair()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

func TestConformsToNetConn(t *testing.T) {
	nettest.TestConn(t, func() (_, _ net.Conn, stop func(), err error) {
		near, far, err := tcpPair()
		return wrapTCP(near), wrapTCP(far), func() { near.Close(); far.Close() }, err
	})
}

func TestResultsMatchPackageNet(t *testing.T) {
	read := func(c net.Conn) (int, error) { return c.Read(make([]byte, 8)) }
	write := func(c net.Conn) (int, error) { return c.Write([]byte("abc")) }
	reset := func(_ net.Conn, far *net.TCPConn) error { return errors.Join(far.SetLinger(0), far.Close()) }
	for name, prepare := range map[string]func(near net.Conn, far *net.TCPConn) error{
		"some bytes":      func(_ net.Conn, far *net.TCPConn) error { _, err := write(far); return err },
		"EOF":             func(_ net.Conn, far *net.TCPConn) error { return far.CloseWrite() },
		"reset":           reset,
		"closed":          func(near net.Conn, _ *net.TCPConn) error { return near.Close() },
		"deadline passed": func(near net.Conn, _ *net.TCPConn) error { return near.SetDeadline(time.Unix(1, 0)) },
		"deadline passes": func(near net.Conn, _ *net.TCPConn) error {
			return near.SetReadDeadline(time.Now().Add(time.Millisecond))
		},
		"half closed": func(near net.Conn, far *net.TCPConn) error {
			return errors.Join(near.(interface{ CloseWrite() error }).CloseWrite(), far.CloseWrite())
		},
	} {
		results := func(wrap func(net.Conn) net.Conn) (text string) {
			near, far := mustTCPPair(t)
			c := wrap(near)
			if err := prepare(c, far); err != nil {
				t.Fatal(err)
			}
			for _, do := range []func(net.Conn) (int, error){read, write, func(c net.Conn) (int, error) { return c.Read(nil) }} {
				n, err := do(c)
				text += fmt.Sprintf("%d %T %v %t", n, err, err, err == io.EOF)
				for _, kind := range []error{net.ErrClosed, os.ErrDeadlineExceeded, syscall.ECONNRESET, syscall.EPIPE} {
					text += fmt.Sprint(" ", errors.Is(err, kind))
				}
				text += "\n"
			}
			return strings.NewReplacer(near.LocalAddr().String(), "near", far.LocalAddr().String(), "far").Replace(text)
		}
		if got, want := results(wrapTCP), results(func(c net.Conn) net.Conn { return c }); got != want {
			t.Errorf("%s:\n%spackage net:\n%s", name, got, want)
		}
	}
}

// Servers resume a write at the offset at which its deadline interrupted it.
func TestTimedOutWriteReportsBytesWritten(t *testing.T) {
	near, far := mustTCPPair(t)
	sent := make([]byte, 32<<20) // more than the socket buffers hold
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	c, n := wrapTCP(near), 0
	for wait := time.Millisecond; n == 0; wait *= 2 { // on a busy machine the first deadline may pass before the write
		err := c.SetWriteDeadline(time.Now().Add(wait))
		if err == nil {
			n, err = c.Write(sent)
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(n, err)
		}
	}
	rest := make(chan error, 1)
	go func() {
		err := c.SetWriteDeadline(time.Time{})
		if err == nil {
			_, err = c.Write(sent[n:])
		}
		rest <- errors.Join(err, c.Close())
	}()
	got, err := io.ReadAll(wrapTCP(far))
	if err = errors.Join(err, <-rest); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes, cut off at %d: %v", len(got), len(sent), n, err)
	}
}

func TestRaceBuildsUsePackageNet(t *testing.T) {
	near, _ := mustTCPPair(t)
	want := wrapTCP(near)
	if raceEnabled {
		want = near
	}
	if got := Direct(near); reflect.TypeOf(got) != reflect.TypeOf(want) {
		t.Errorf("Direct returned a %T, want a %T", got, want)
	}
}
