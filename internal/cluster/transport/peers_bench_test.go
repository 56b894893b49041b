//go:build unix

package transport

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// peerEnv is the environment variable that makes the test binary act as the peer of BenchmarkPeer.
const peerEnv = "CARTWHEEL_BENCH_PEER"

func TestMain(m *testing.M) {
	if os.Getenv(peerEnv) != "" {
		servePeer()
		return
	}
	os.Exit(m.Run())
}

// These are the kinds that the peer serves.
const (
	benchKind Kind = 1 // the request's first two bytes give the size of the response
	usageKind Kind = 2 // returns the peer's CPU time in nanoseconds
)

func processCPUTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// servePeer serves calls until standard input is closed. Like a store, it responds from another
// goroutine.
func servePeer() {
	t, err := New(Config{Listen: "127.0.0.1:0", Node: "server", Cluster: "c",
		Handler: func(_ Peer, req Request, reply func(Response)) {
			if req.Kind == usageKind {
				reply(Response{Payload: binary.BigEndian.AppendUint64(nil, uint64(processCPUTime()))})
				return
			}
			go reply(Response{Payload: make([]byte, binary.BigEndian.Uint16(req.Payload))})
		}})
	if err != nil {
		panic(err)
	}
	t.Start()
	fmt.Println(t.Addr())
	_, _ = io.Copy(io.Discard, os.Stdin)
	t.Close()
}

// BenchmarkPeer measures calls between two processes, with the sizes of a replica write (1.1 KiB)
// and of a digest read. cpu-us/call is the user and system time of both processes.
func BenchmarkPeer(b *testing.B) {
	addr := startPeer(b)
	client := benchNode(b, "client", nil, nil)
	for _, size := range []struct {
		name            string
		request, answer int
	}{{"write", 1100, 16}, {"digest", 60, 40}} {
		for _, callers := range []int{1, 16, 64} {
			b.Run(fmt.Sprintf("call=%s/callers=%d", size.name, callers), func(b *testing.B) {
				payload := make([]byte, size.request)
				binary.BigEndian.PutUint16(payload, uint16(size.answer))
				benchmarkPeer(b, client, addr, payload, callers)
			})
		}
	}
}

func benchmarkPeer(b *testing.B, client *Transport, addr string, payload []byte, callers int) {
	call := func(kind Kind, done chan callResult) callResult {
		client.Call(addr, Request{Kind: kind, Timeout: 5 * time.Second, Payload: payload},
			func(res Response, err error) { done <- callResult{Response: res, err: err} })
		return <-done
	}
	both := func() time.Duration {
		res := call(usageKind, make(chan callResult, 1))
		if res.err != nil {
			b.Fatal(res.err)
		}
		return processCPUTime() + time.Duration(binary.BigEndian.Uint64(res.Payload))
	}
	before, stats := both(), client.Stats()
	b.ReportAllocs()
	b.ResetTimer()
	var next atomic.Int64
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			done := make(chan callResult, 1)
			for next.Add(1) <= int64(b.N) {
				if res := call(benchKind, done); res.err != nil {
					b.Error(res.err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	n := float64(b.N)
	b.ReportMetric(float64((both()-before).Nanoseconds())/1000/n, "cpu-us/call")
	if w := client.Stats().Writes - stats.Writes; w > 0 {
		b.ReportMetric(n/float64(w), "calls/write")
	}
}

// startPeer starts the other process and returns its address.
func startPeer(b *testing.B) string {
	exe, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), peerEnv+"=1")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			b.Error(err)
		}
	})
	addr, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		b.Fatal(err)
	}
	return strings.TrimSpace(addr)
}
