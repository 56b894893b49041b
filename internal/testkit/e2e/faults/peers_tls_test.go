package faults

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// TestFailureDetectionUnderTLSLoad saturates three nodes for CARTWHEEL_E2E_TLS_FOR (10 minutes by
// default), during which no node may be marked as down. Then it pauses one node and reports how
// long the other nodes take to detect that. The goal is 10 s.
func TestFailureDetectionUnderTLSLoad(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("takes 10 minutes: make test-long runs it")
	}
	length, err := time.ParseDuration(cmp.Or(os.Getenv("CARTWHEEL_E2E_TLS_FOR"), "10m"))
	if err != nil {
		t.Fatalf("CARTWHEEL_E2E_TLS_FOR: %v", err)
	}
	nodes, client := startTLSCluster(t)
	checkAlive := func(alive int, nodes []*e2e.Node) error {
		for _, n := range nodes {
			metrics, err := (&e2e.Lab{HTTP: client}).Get("https://" + n.HTTP + "/metrics")
			if !strings.Contains(string(metrics), fmt.Sprintf("=\"alive\"} %d\n", alive)) {
				return fmt.Errorf("%s does not see %d members alive (%v):\n%s", n.Name, alive, err, n.Stderr.String())
			}
		}
		return nil
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the nodes see each other", func() error { return checkAlive(3, nodes) })
	puts := startSaturatingWriters(t, client, nodes[:2])
	for end := time.Now().Add(length); time.Now().Before(end); e2e.Sleep(t.Context(), 200*time.Millisecond) {
		if err := checkAlive(3, nodes); err != nil {
			t.Fatalf("a node was wrongly marked as down: %v", err)
		}
	}
	stored, paused := puts.Load(), time.Now()
	nodes[2].Pause(t)
	defer nodes[2].Signal(syscall.SIGCONT)
	e2e.Eventually(t, e2e.ShortTimeout, "both others notice the pause", func() error { return checkAlive(2, nodes[:2]) })
	t.Attr("failure_detection_over_tls", fmt.Sprintf("detected after %.1f s; no false positive in %v with %d puts", time.Since(paused).Seconds(), length, stored))
	if stored == 0 {
		t.Error("there was no load")
	}
}

// startTLSCluster starts three nodes that require TLS, and returns them with a client that trusts
// their CA.
func startTLSCluster(t *testing.T) (nodes []*e2e.Node, client *http.Client) {
	dir, plan := t.TempDir(), certs.Plan{}
	for _, name := range []string{"n1", "n2", "n3"} {
		plan.Nodes = append(plan.Nodes, certs.Node{Name: name, Hosts: []string{"127.0.0.1"}})
		nodes = append(nodes, lab.NewNode(t, name, t.TempDir(), "--expect", "3", "--auth", "off", "--certs", filepath.Join(dir, name)))
	}
	if _, err := certs.Init(dir, plan); err != nil {
		t.Fatal(err)
	}
	bundle, err := certs.ReadBundle(filepath.Join(dir, "n1"), certs.RoleNode)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.Start(t, "--join", nodes[0].Peer)
	}
	client = &http.Client{Timeout: e2e.ShortTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: bundle.Pool()}, MaxIdleConnsPerHost: 64}}
	t.Cleanup(client.CloseIdleConnections)
	return nodes, client
}

// startSaturatingWriters starts 64 writers that each overwrite one key with 1 to 64 KiB, as fast as
// they can until the test ends. It returns the counter of successful writes.
func startSaturatingWriters(t *testing.T, client *http.Client, nodes []*e2e.Node) *atomic.Int64 {
	var puts atomic.Int64
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	for i := range 64 {
		writers.Go(func() {
			url := fmt.Sprintf("https://%s/buckets/load/keys/%d?returnbody=true", nodes[i%len(nodes)].HTTP, i)
			for value, clock := strings.Repeat("v", (i+1)<<10), ""; t.Context().Err() == nil; {
				next, err := putWithContext(t.Context(), client, url, value, clock)
				if err != nil && t.Context().Err() == nil {
					t.Error(err)
					return
				}
				if next != "" { // An overloaded cluster may reject the write.
					clock = next
					puts.Add(1)
				}
			}
		})
	}
	return &puts
}

// putWithContext writes a value with the causal context clock, and returns the context of the
// response, which is empty if the write was rejected.
func putWithContext(ctx context.Context, client *http.Client, url, value, clock string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, strings.NewReader(value))
	if err != nil {
		return "", err
	}
	req.Header = http.Header{"Content-Type": {"text/plain"}, "X-Riak-Vclock": {clock}}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.Header.Get("X-Riak-Vclock"), err
}
