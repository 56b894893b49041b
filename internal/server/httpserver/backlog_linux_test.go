package httpserver

import (
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// socketPair returns two connected sockets, between which data arrives before the write returns.
func socketPair(t *testing.T) (ends [2]net.Conn) {
	descriptors, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i, fd := range descriptors {
		file := os.NewFile(uintptr(fd), "socket")
		defer file.Close()
		if ends[i], err = net.FileConn(file); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ends[i].Close() })
	}
	return ends
}

// timelessSocket ignores write deadlines, because the kernel does not know the virtual time.
type timelessSocket struct{ *net.UnixConn }

func (timelessSocket) SetWriteDeadline(time.Time) error { return nil }

// abandonedConn is a connection whose client has given up after a second.
type abandonedConn struct{ net.Conn }

func (abandonedConn) Arrivals() (closedAt, dataAt time.Time) {
	return time.Now(), time.Now().Add(-time.Second)
}

func (abandonedConn) Close() error { return nil }

func TestLastingBacklogRefusesOldConnectionsForData(t *testing.T) {
	for _, c := range []struct {
		request   string
		age       time.Duration
		isRefused bool
	}{
		{"PUT /v1/buckets/b/keys/k HTTP/1.1\r\n", time.Second, true},
		{"GET /riak/b/k HTTP/1.1\r\n", time.Second, true},
		{"PUT /v1/buckets/b/keys/k HTTP/1.1\r\n", time.Millisecond, false},
		{"GET /readyz HTTP/1.1\r\nReferer: /buckets/\r\n", time.Second, false},
	} {
		ends := socketPair(t)
		if _, err := io.WriteString(ends[0], c.request); err != nil {
			t.Fatal(err)
		}

		synctest.Test(t, func(t *testing.T) {
			l := NewListener(nil, 0)
			l.Admission.Store(newControlWithOneSlot())
			for range 200 {
				time.Sleep(10 * time.Millisecond)
				l.admitsConn(abandonedConn{}, time.Now().Add(-time.Second))
			}
			if l.admitsConn(timelessSocket{ends[1].(*net.UnixConn)}, time.Now().Add(-c.age)) == c.isRefused {
				t.Fatalf("the decision is wrong for %+v", c)
			}
		})

		reader := ends[1]
		want := c.request
		if c.isRefused {
			reader = ends[0]
			want = "X-Cartwheel-Refused: true\r\n\r\n"
		}
		got := make([]byte, 1024)
		if n, err := reader.Read(got); !strings.Contains(string(got), want) {
			t.Errorf("%+v: read %q, %v", c, got[:n], err)
		}
	}
}
