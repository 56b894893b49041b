package devcluster

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// All nodes get the same bootstrap flags.
func TestCommands(t *testing.T) {
	cfg := Config{Program: "/bin/cartwheel", Nodes: 2, Port: 8098, Data: "/data", Flags: []string{"--n", "2"}}
	want := []string{
		"/bin/cartwheel serve --name n1 --data /data/n1 --http 127.0.0.1:8098 --peer 127.0.0.1:8099 --expect 2 --n 2 --until-stdin-closes",
		"/bin/cartwheel serve --name n2 --data /data/n2 --http 127.0.0.1:8108 --peer 127.0.0.1:8109 --expect 2 --n 2 --until-stdin-closes",
	}
	for i, m := range cfg.initialMembers() {
		if got := strings.Join(cfg.commandLine(m), " "); got != want[i] {
			t.Errorf("%s\nwant %s", got, want[i])
		}
	}
	if !slices.Equal(cfg.Flags, []string{"--n", "2"}) {
		t.Errorf("the flags have become %q", cfg.Flags)
	}
}

// Each line is forwarded whole and with the node's name, however the writes split it.
func TestPrefixWriter(t *testing.T) {
	long := strings.Repeat("x", maxLineBytes)
	for _, tc := range []struct {
		writes []string
		want   string
	}{
		{nil, ""},
		{[]string{"a\nb\n"}, "n1 | a\nn1 | b\n"},
		{[]string{"a", "b\r\nc", "", "d"}, "n1 | ab\nn1 | cd\n"},
		{[]string{"\n"}, "n1 | \n"},
		{[]string{long, "y\n"}, "n1 | " + long + "\nn1 | y\n"},
	} {
		var out bytes.Buffer
		l := &prefixWriter{out: &out, name: "n1"}
		for _, w := range tc.writes {
			if n, err := fmt.Fprint(l, w); n != len(w) || err != nil {
				t.Errorf("Write = %d, %v", n, err)
			}
		}
		if err := l.Close(); err != nil || out.String() != tc.want {
			t.Errorf("%.60q: %.100q, %v; want %.100q", tc.writes, out.String(), err, tc.want)
		}
	}
}

// Scripts read the paths of the CA certificate and the admin token from the "ready" line, so it must not change.
func TestReadyLineOfSecureCluster(t *testing.T) {
	var out bytes.Buffer
	Config{Data: "/data", Secure: true, Out: &out}.printReady("https://127.0.0.1:8098", 3)
	const want = "\nready: 3 nodes, data in /data; ca=/data/certs/ca/ca.crt admin=/data/certs/admin.token\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, want it to end with %q", out.String(), want)
	}
}
