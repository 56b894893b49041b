package clitest

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"

	"cartwheel/internal/cli/config"
)

// Main runs the tests of a package and exits; call it from TestMain. It points every default
// address to a reserved port, and removes client credentials from the environment. Otherwise a test
// could connect to a real cluster on this machine, or take that cluster's ports.
func Main(m *testing.M) {
	for name, scheme := range map[string]string{config.EndpointVariable: "http://", config.ChaosVariable: "http://", "CARTWHEEL_HTTP": "", "CARTWHEEL_PEER": ""} {
		addr, _, err := holdPort()
		if err == nil {
			err = os.Setenv(name, scheme+addr)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	for _, name := range []string{"CA", "TOKEN", "TOKEN_FILE", "CERT", "CERT_KEY"} { // the credentials for a real cluster
		_ = os.Unsetenv("CARTWHEEL_" + name) // the name is valid
	}
	// The first call of Notify starts goroutines that never exit, so it must not happen in the virtual time of Run.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR2)
	signal.Stop(signals)
	os.Exit(m.Run())
}

// RefusingAddress returns a loopback address that refuses connections until the test finishes.
func RefusingAddress(t *testing.T) string {
	t.Helper()
	addr, release, err := holdPort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return addr
}

// holdPort binds a port on 127.0.0.1 without listening, so that no other process can listen there
// until release is called.
func holdPort() (addr string, release func(), err error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return "", nil, fmt.Errorf("make a socket: %w", err)
	}
	release = func() { _ = syscall.Close(fd) } // nothing was sent
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		release()
		return "", nil, fmt.Errorf("take a port: %w", err)
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		release()
		return "", nil, fmt.Errorf("find the port: %w", err)
	}
	return fmt.Sprintf("127.0.0.1:%d", name.(*syscall.SockaddrInet4).Port), release, nil
}
