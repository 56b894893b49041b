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
)

// TestDeathUnderLoadOverTLS loads three nodes fully for CARTWHEEL_E2E_TLS_FOR (10m), in which none may seem dead. Then it pauses
// one. The goal is that the others notice within 10 s; the figure says how soon they did.
func TestDeathUnderLoadOverTLS(t *testing.T) {
	if !e2e.IsLong() {
		t.Skip("takes 10 minutes: set CARTWHEEL_E2E_LONG")
	}
	length, err := time.ParseDuration(cmp.Or(os.Getenv("CARTWHEEL_E2E_TLS_FOR"), "10m"))
	if err != nil {
		t.Fatalf("CARTWHEEL_E2E_TLS_FOR: %v", err)
	}
	nodes, client := peersOverTLS(t)
	see := func(alive int, nodes []*e2e.Node) error {
		for _, n := range nodes {
			metrics, err := (&e2e.Lab{HTTP: client}).Get("https://" + n.HTTP + "/metrics")
			if !strings.Contains(string(metrics), fmt.Sprintf("=\"alive\"} %d\n", alive)) {
				return fmt.Errorf("%s does not see %d members alive (%v):\n%s", n.Name, alive, err, n.Stderr.String())
			}
		}
		return nil
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the nodes see each other", func() error { return see(3, nodes) })
	puts := saturate(t, client, nodes[:2])
	for end := time.Now().Add(length); time.Now().Before(end); e2e.Sleep(t.Context(), 200*time.Millisecond) {
		if err := see(3, nodes); err != nil {
			t.Fatalf("a false death: %v", err)
		}
	}
	stored, paused := puts.Load(), time.Now()
	nodes[2].Pause(t)
	defer nodes[2].Signal(syscall.SIGCONT)
	e2e.Eventually(t, e2e.ShortTimeout, "both others notice the pause", func() error { return see(2, nodes[:2]) })
	t.Attr("death_over_tls", fmt.Sprintf("noticed after %.1f s; none false in %v with %d puts", time.Since(paused).Seconds(), length, stored))
	if stored == 0 {
		t.Error("there was no load")
	}
}

// peersOverTLS starts three nodes that require TLS.
func peersOverTLS(t *testing.T) (nodes []*e2e.Node, client *http.Client) {
	dir, plan := t.TempDir(), certs.Plan{}
	for _, name := range []string{"n1", "n2", "n3"} {
		plan.Nodes = append(plan.Nodes, certs.Node{Name: name, Hosts: []string{"127.0.0.1"}})
		nodes = append(nodes, lab.NewNode(t, name, t.TempDir(), "--expect", "3", "--certs", filepath.Join(dir, name)))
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

// saturate lets 64 writers overwrite a key each, with 1 to 64 KiB, as fast as they can until the test ends. It counts the puts.
func saturate(t *testing.T, client *http.Client, nodes []*e2e.Node) *atomic.Int64 {
	var puts atomic.Int64
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	for i := range 64 {
		writers.Go(func() {
			url := fmt.Sprintf("https://%s/buckets/load/keys/%d?returnbody=true", nodes[i%len(nodes)].HTTP, i)
			for value, seen := strings.Repeat("v", (i+1)<<10), ""; t.Context().Err() == nil; {
				next, err := putAfter(t.Context(), client, url, value, seen)
				if err != nil && t.Context().Err() == nil {
					t.Error(err)
					return
				}
				if next != "" { // a cluster that has too much to do may refuse
					seen = next
					puts.Add(1)
				}
			}
		})
	}
	return &puts
}

// putAfter writes a value with a context, and returns the next context.
func putAfter(ctx context.Context, client *http.Client, url, value, seen string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, strings.NewReader(value))
	if err != nil {
		return "", err
	}
	req.Header = http.Header{"Content-Type": {"text/plain"}, "X-Riak-Vclock": {seen}}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.Header.Get("X-Riak-Vclock"), err
}
