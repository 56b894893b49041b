package operations

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// checkNoUDPSocket returns an error if a UDP socket is bound to the address.
func checkNoUDPSocket(addr string) error {
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

func awaitNoUDPSocket(t *testing.T, addr string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, "no UDP socket", func() error { return checkNoUDPSocket(addr) })
}

func expectNoToken(t *testing.T, where, text, token string) {
	t.Helper()
	if strings.Contains(text, strings.TrimSpace(token)) {
		t.Errorf("the token is in %s", where)
	}
}

// secureReadyLines matches the output of "dev --secure". Its groups are the export line and the
// path of the admin token.
var secureReadyLines = regexp.MustCompile(`(?m)^(export .*\n)ready.* ca=\S+ admin=(\S+)\n`)

// runSecureSession waits until "dev --secure" is ready, and runs the console blocks of the text
// with the variables that dev prints. It returns the admin token.
func runSecureSession(t *testing.T, d *e2e.Dev, dir, variables, text string) (token string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, "dev is ready", func() error {
		if !d.Running() {
			t.Fatal("dev has exited")
		}
		return d.Stdout.CheckContains("admin.token\nready")
	})
	match := secureReadyLines.FindStringSubmatch(d.Stdout.String())
	s, err := e2e.ParseConsole(text)
	if match == nil || err != nil {
		t.Fatalf("dev printed %q; %v", match, err)
	}
	prelude := fmt.Sprintf("%sPORT=%d %s\nexport CARTWHEEL_CHAOS=http://%s\n", match[1], d.Port, variables, e2e.Addr(d.Port+e2e.ChaosOffset))
	for _, problem := range d.RunSessionWithPrelude(t, prelude, s, dir, "https://"+d.HTTPAddr(0)) {
		t.Error(problem)
	}
	return readFile(t, match[2])
}

func TestSecureDev(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl")
	port, dir, riak := lab.AllocatePorts(t, 0, 1, e2e.ChaosOffset, 10, 11, 20, 21, 30, 31), t.TempDir(), startFakeRiak(t)
	riak.set("", "moved", "k", riakText("from riak"))
	flags := []string{"--secure", "--partitions=16", "--data", dir}
	d := lab.StartDevAt(t, port, append(flags, "--chaos")...)
	token := runSecureSession(t, d, dir, "", lab.ReadSection(t, securityPage, "Authenticate"))
	for i, pid := range d.PIDs() {
		awaitNoUDPSocket(t, e2e.Addr(port+10*i+1))
		if line, err := os.ReadFile("/proc/" + pid + "/cmdline"); err == nil { // Only Linux has this file.
			expectNoToken(t, "a command line", string(line), token)
		}
	}
	commands, resizing, _ := strings.Cut(lab.ReadFile(t, "internal/testkit/e2e/testdata/secure.txt"), "Second start")
	runSecureSession(t, d, dir, "RIAK="+riak.url, commands)
	if code := d.Stop(t, syscall.SIGINT); code != 0 || len(d.PIDs()) < 3 {
		t.Errorf("dev exited with code %d, and had the processes %v", code, d.PIDs())
	}
	expectNoToken(t, "the output of dev and the nodes", d.Stdout.String()+d.Stderr.String(), token)

	d = lab.StartDevAt(t, port, flags...)
	if runSecureSession(t, d, dir, "", resizing) != token {
		t.Error("the second start has another token")
	}
	d.Stop(t, syscall.SIGINT)
}
