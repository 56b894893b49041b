package devcluster

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/tools/chaos/control"
)

func TestJoinerCommand(t *testing.T) {
	cfg := Config{Program: "/bin/cartwheel", Nodes: 2, Port: 8098, Data: "/data", Flags: []string{"--n", "2"}}
	m := cfg.memberAt(2)
	m.joinAddrs, m.weight = []string{"a:1", "b:2"}, 3
	want := "/bin/cartwheel serve --name n3 --data /data/n3 --http 127.0.0.1:8118 --peer 127.0.0.1:8119 --n 2 --until-stdin-closes --join a:1,b:2 --weight 3"
	if got := strings.Join(cfg.commandLine(m), " "); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

// Nodes can be added and removed even if fault injection is disabled.
func TestAddAndRemoveNodes(t *testing.T) {
	l := startTestCluster(t, 2)
	l.faultsEnabled, l.emulated = false, false
	var joined []member
	launch := l.launch
	l.launch = func(m member) (*nodeProcess, error) {
		joined = append(joined, m)
		return launch(m)
	}
	l.memberAt = func(int) member {
		return member{name: "n3", http: freeAddress(t), peer: freeAddress(t), dir: t.TempDir()}
	}
	refused := func(operation string, r control.Request, status int, words string) {
		t.Helper()
		if e, ok := errors.AsType[*control.Error](l.Do(t.Context(), operation, r)); !ok || e.Status != status || !strings.Contains(e.Text, words) {
			t.Errorf("%s %+v: %+v, want %d %q", operation, r, e, status, words)
		}
	}
	refused("kill", control.Request{Node: "n1"}, 403, "dev --chaos")
	refused("add", control.Request{Weight: 101}, 400, "1 to 100")
	refused("add", control.Request{Node: "n4"}, 400, "invalid fields")
	refused("remove", control.Request{}, 400, "the node name is missing")
	refused("remove", control.Request{Node: "n9"}, 404, "unknown node")
	if err := l.Do(t.Context(), "add", control.Request{Weight: 2}); err != nil {
		t.Fatal(err)
	}
	if got := l.formatState(); got != "running running running" || len(joined) != 1 || joined[0].weight != 2 || strings.Join(joined[0].joinAddrs, " ") != "peer1 peer2" {
		t.Errorf("%s: %+v", got, joined)
	}
	if err := l.Do(t.Context(), "remove", control.Request{Node: "n3"}); err != nil {
		t.Fatal(err)
	}
	for _, one := range l.processes {
		if err := one.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	err := l.waitWhileNodesRun(t.Context()) // also waits for the added node
	if text := l.printed(); err == nil || strings.Count(text, " died: ") != 2 || !strings.Contains(text, "has left the cluster") {
		t.Errorf("%v: %s", err, text)
	}
}

// freeAddress returns a loopback address with a free port.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// A node that has lost its data knows only the addresses in --join, and any of those members may have left.
func TestNodesJoinAllOtherMembers(t *testing.T) {
	cfg := Config{Nodes: 3, Port: 8098}
	added := cfg.memberAt(3)
	added.joinAddrs = []string{"127.0.0.1:8099"}
	c := newCluster(append(cfg.initialMembers(), added), nil)
	c.launch = func(m member) (*nodeProcess, error) { return nil, errors.New(strings.Join(cfg.commandLine(m), " ")) }
	for i, want := range map[int]string{
		0: "--expect 3 --until-stdin-closes --join 127.0.0.1:8109,127.0.0.1:8119,127.0.0.1:8129",
		1: "--expect 3 --until-stdin-closes --join 127.0.0.1:8099,127.0.0.1:8119,127.0.0.1:8129",
		3: ":8129 --until-stdin-closes --join 127.0.0.1:8099,127.0.0.1:8109,127.0.0.1:8119",
	} {
		if command := c.startMember(c.members[i]); !strings.HasSuffix(command.Error(), want) {
			t.Errorf("%v\nwant the ending %s", command, want)
		}
	}
}
