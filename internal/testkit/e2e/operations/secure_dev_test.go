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

// noUDP returns nil if nobody has a UDP socket at the address.
func noUDP(addr string) error {
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

func awaitNoUDP(t *testing.T, addr string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, "no UDP socket", func() error { return noUDP(addr) })
}

func expectNoToken(t *testing.T, where, text, token string) {
	t.Helper()
	if strings.Contains(text, strings.TrimSpace(token)) {
		t.Errorf("the token is in %s", where)
	}
}

// secureReady finds the export line of "dev --secure", and the file of the admin's token.
var secureReady = regexp.MustCompile(`(?m)^(export .*\n)ready.* ca=\S+ admin=(\S+)\n`)

// runSecure waits for dev, and runs the console blocks of a text after dev's export line. It returns the admin's token.
func runSecure(t *testing.T, d *e2e.Dev, dir, variables, text string) (token string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, "dev is ready", func() error {
		if !d.Running() {
			t.Fatal("dev has ended")
		}
		return d.Stdout.CheckContains("admin.token\nready")
	})
	said := secureReady.FindStringSubmatch(d.Stdout.String())
	s, err := e2e.ParseConsole(text)
	if said == nil || err != nil {
		t.Fatalf("dev said %q; %v", said, err)
	}
	prelude := fmt.Sprintf("%sPORT=%d %s\nexport CARTWHEEL_CHAOS=http://%s\n", said[1], d.Port, variables, e2e.Addr(d.Port+e2e.ChaosOffset))
	for _, problem := range d.RunSessionWithPrelude(t, prelude, s, dir, "https://"+d.HTTPAddr(0)) {
		t.Error(problem)
	}
	return contentOf(t, said[2])
}

func TestSecureDev(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl")
	port, dir, riak := lab.AllocatePorts(t, 0, 1, e2e.ChaosOffset, 10, 11, 20, 21, 30, 31), t.TempDir(), startRiak(t)
	riak.set("", "moved", "k", riakText("from riak"))
	flags := []string{"--secure", "--partitions=16", "--data", dir}
	d := lab.StartDevAt(t, port, append(flags, "--chaos")...)
	token := runSecure(t, d, dir, "", lab.ReadSection(t, tokensPage, "Authenticate from the command line"))
	for i, pid := range d.PIDs() {
		awaitNoUDP(t, e2e.Addr(port+10*i+1))
		if line, err := os.ReadFile("/proc/" + pid + "/cmdline"); err == nil { // on Linux
			expectNoToken(t, "a command line", string(line), token)
		}
	}
	commands, resizing, _ := strings.Cut(lab.ReadFile(t, "internal/testkit/e2e/testdata/secure.txt"), "Second start")
	runSecure(t, d, dir, "RIAK="+riak.url, commands)
	if code := d.Stop(t, syscall.SIGINT); code != 0 || len(d.PIDs()) < 3 {
		t.Errorf("dev ended with %d, and had the processes %v", code, d.PIDs())
	}
	expectNoToken(t, "what dev and the nodes say", d.Stdout.String()+d.Stderr.String(), token)

	d = lab.StartDevAt(t, port, flags...)
	if runSecure(t, d, dir, "", resizing) != token {
		t.Error("the second start has another token")
	}
	d.Stop(t, syscall.SIGINT)
}
