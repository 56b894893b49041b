package httpapi_test

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"cartwheel/internal/server/httpserver"
	. "cartwheel/internal/testkit/apitest"
)

// TestConformance runs the Python conformance suite against three servers that share one fake
// cluster. It tests only the HTTP layer.
func TestConformance(t *testing.T) {
	runner := os.Getenv("CARTWHEEL_CONFORM")
	if runner == "" {
		t.Skip("CARTWHEEL_CONFORM does not name a conform.py; CARTWHEEL_CONFORM_ONLY chooses the cases")
	}
	c := NewCluster(t)
	var bases []string
	for range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		s := httpserver.New(c.NewAPI(t), httpserver.Config{})
		done := make(chan error, 1)
		go func() { done <- s.Serve(l) }()
		t.Cleanup(func() { s.Close(); <-done })
		bases = append(bases, "http://"+l.Addr().String())
	}
	only := os.Getenv("CARTWHEEL_CONFORM_ONLY")
	if only == "" {
		only = "^[ABC]"
	}
	out, err := exec.Command("python3", runner, "--base", strings.Join(bases, ","), "--profile", "cartwheel", "--only", only).CombinedOutput()
	t.Logf("\n%s", out)
	if err != nil {
		t.Error(err)
	}
}
