//go:build unix

package nodebench

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/node"
)

// BenchmarkNginxTLS12 sends GETs through an nginx that opens a TLS 1.2 connection for each request.
// It reports the CPU time of nginx, the node and the client together. The gain compares resumed
// sessions with a full handshake for every second request, which nginx makes if a server replaces
// its tickets.
func BenchmarkNginxTLS12(b *testing.B) {
	const requests = 500
	if _, err := exec.LookPath("nginx"); err != nil {
		b.Skip("this benchmark needs the program nginx")
	}
	dir := writeNodeCertificate(b)
	_, addrs := startBenchNodes(b, 1, func(c *node.Config) { c.Certs, c.TLS = dir, certs.Prefer })
	readResponse(b, "PUT", "http://"+addrs[0]+"/v1/buckets/bench/keys/k", "1")

	measure := func(sessionReuse string) time.Duration {
		addr, stop := startNginx(b, dir, addrs[0], sessionReuse)
		before := cpuTime(b)
		for range requests {
			readResponse(b, "GET", "http://"+addr+"/v1/buckets/bench/keys/k", "")
		}
		return cpuTime(b) - before + stop()
	}
	var resumed, full time.Duration
	for b.Loop() {
		resumed += measure("on")
		full += measure("off")
	}
	b.ReportMetric(microseconds(resumed)/float64(b.N*requests), "cpu-us/get")
	b.ReportMetric(float64(resumed+full)/2/float64(resumed), "gain")
}

func writeNodeCertificate(b *testing.B) (dir string) {
	authority, err := certs.NewAuthority("11111111-1111-4111-8111-111111111111", certs.Days(99))
	if err != nil {
		b.Fatal(err)
	}
	bundle, err := authority.Issue(certs.RoleNode, "n1", certs.Days(99))
	if err != nil {
		b.Fatal(err)
	}
	dir = b.TempDir()
	if err := bundle.Write(dir, certs.RoleNode); err != nil {
		b.Fatal(err)
	}
	return dir
}

const nginxConfig = `daemon off; master_process off; pid pid; error_log stderr; events {}
http {
    access_log off;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
    server {
        listen %s;
        location / {
            proxy_pass https://%s; proxy_http_version 1.1; proxy_set_header Connection close;
            proxy_ssl_verify on; proxy_ssl_trusted_certificate ca.crt; proxy_ssl_name localhost;
            proxy_ssl_protocols TLSv1.2; proxy_ssl_session_reuse %s;
        }
    }
}`

// startNginx runs nginx in dir, which must have the file ca.crt. stop returns nginx's CPU time.
func startNginx(b *testing.B, dir, backend, sessionReuse string) (addr string, stop func() time.Duration) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	addr = listener.Addr().String()
	file := filepath.Join(dir, "nginx.conf")
	config := fmt.Appendf(nil, nginxConfig, addr, backend, sessionReuse)
	if err := errors.Join(listener.Close(), os.WriteFile(file, config, 0o600)); err != nil {
		b.Fatal(err)
	}

	cmd := exec.Command("nginx", "-e", "stderr", "-p", dir, "-c", file)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	stop = sync.OnceValue(func() time.Duration {
		if err := cmd.Process.Kill(); err != nil {
			b.Error(err)
		}
		_ = cmd.Wait() // The error only reports the kill.
		return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	})
	b.Cleanup(func() { stop() })

	awaitReady(b, addr)
	return addr, stop
}
