package node

import (
	"context"
	"hash/crc32"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/monitor/health"
)

// loseVolume restarts a member with the same settings and an empty data directory, and waits until the new node has asked
// to join. The old directory is kept with the suffix "-lost".
func (env *testEnv) loseVolume(m *testNode) *testNode {
	env.t.Helper()
	m.stop()
	must(env.t, os.Rename(m.cfg.DataDir, m.cfg.DataDir+"-lost"))
	empty := env.start(m.cfg)
	env.await("the empty node to wait for an operator", empty.waitsForReplace)
	time.Sleep(5 * time.Second)
	return empty
}

// fileContents returns a checksum of each file below dir.
func fileContents(t *testing.T, dir string) map[string]uint32 {
	sums := map[string]uint32{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(os.DirFS(dir), path)
		sums[path] = crc32.ChecksumIEEE(data)
		return err
	}))
	return sums
}

func (m *testNode) waitsForReplace() bool {
	err := m.Ready()
	return err != nil && strings.Contains(err.Error(), `"cartwheel cluster replace `+m.cfg.Name+`"`)
}

func (m *testNode) replaceMember(status int, query string) response {
	m.env.t.Helper()
	return m.want(status, "POST", "/cluster/change/replace?"+query, "")
}

// findingText returns the text of the node's health findings of one kind.
func (m *testNode) findingText(kind string) (text string) {
	for _, f := range m.monitor.Health(context.Background()).Findings {
		if f.Kind == kind {
			text += f.String() + "\n"
		}
	}
	return text
}

func TestReplaceOnRequest(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].put("k", "v")
		wantContains(t, nodes[0].replaceMember(http.StatusConflict, "member=n3"), "member n3 is up")
		old := nodes[2].self.UUID
		nodes[2] = env.loseVolume(nodes[2])
		time.Sleep(30 * time.Second)
		if version := nodes[0].View().Ring.Version(); version != 1 {
			t.Fatalf("the ring has changed to version %d without an operator", version)
		}
		const command = `cartwheel cluster replace n3`
		if got := nodes[0].findingText(health.KindDown); !strings.Contains(got, command) || !strings.Contains(env.logs.String(), command) {
			t.Errorf("the log or the status does not name the command: %s", got)
		}
		wantContains(t, nodes[0].want(http.StatusOK, "GET", "/cluster/change", ""), `"needs":"replace"`)
		wantContains(t, nodes[0].postChange(http.StatusBadRequest, `{"join":["n3"]}`), command)
		wantContains(t, nodes[0].replaceMember(http.StatusConflict, "member=n2&with=n3"), "another member is already named n3")

		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		for _, m := range nodes[:2] {
			wantContains(t, m.replaceMember(http.StatusAccepted, "member=n3"), `{"node":"n3","replaces":"n3"}`)
		}
		env.await("the new node to join", func() bool { return nodes[2].Ready() == nil })
		time.Sleep(10 * time.Second)
		nodes[1].replaceMember(http.StatusAccepted, "member=n3")
		if got := nodes[0].findingText(health.KindMembershipChange); !strings.Contains(got, "in progress: n3 is replacing the old n3;") {
			t.Errorf("the status during the replacement is %q", got)
		}
		wantContains(t, nodes[0].want(http.StatusOK, "GET", "/cluster", ""), `"replaced_by":"n3"`)
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		env.awaitSettled(nodes...)
		wantContains(t, nodes[2].want(http.StatusOK, "GET", "/buckets/b/keys/k?r=3", ""), "v")
		wantNoLoss(t, nodes...)
		wantContains(t, nodes[0].replaceMember(http.StatusConflict, "member=n3"), "member n3 is up")
		if log := env.logs.String(); strings.Contains(log, "member="+old) || !strings.Contains(log, "a member that was down has been removed or is being replaced") {
			t.Error("the log names the old member by its UUID, or does not say what became of it")
		}
	})
}

// A request that was made while the member was down must not take effect at a later restart of that member.
//
//test:heavy
func TestReplaceSparesLiveMember(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		cfg := env.config("n3", 4, 3)
		cfg.DataDir += "-second"
		second := env.start(cfg)
		time.Sleep(3 * time.Second)
		wantContains(t, nodes[0].replaceMember(http.StatusConflict, "member=n3"), "member n3 is up")
		nodes[2].stop()
		time.Sleep(2 * time.Second)
		nodes[0].replaceMember(http.StatusAccepted, "member=n3")
		nodes[2] = env.start(nodes[2].cfg)
		time.Sleep(15 * time.Second)
		nodes[2].stop()
		time.Sleep(30 * time.Second)
		if version := nodes[0].View().Ring.Version(); version != 1 || !second.waitsForReplace() {
			t.Errorf("the ring has version %d, and the second node reports: %v", version, second.Ready())
		}
	})
}

//test:heavy
func TestReplaceOnRequestThatRisksDataNeedsForce(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		// With only 16 partitions, a given member may be the first owner of none. The member that dies must own some.
		nodes = env.inPreferenceOrder(nodes, "b", "k")
		slices.Reverse(nodes)
		dead := nodes[2].cfg.Name
		nodes[2].stop()
		nodes[2] = env.startJoiner("n4", 4, func(c *Config) { c.Staged, c.Join = true, []string{nodes[0].cfg.Peer} })
		time.Sleep(5 * time.Second)
		wantContains(t, nodes[0].replaceMember(http.StatusConflict, "member="+dead), `no node named \"`+dead+`\" is waiting`)
		wantContains(t, nodes[0].replaceMember(http.StatusAccepted, "member="+dead+"&with=n4"), "(n_val=1) are on "+dead)
		time.Sleep(30 * time.Second)
		if version := nodes[0].View().Ring.Version(); version != 1 {
			t.Fatalf("the ring has changed to version %d without --force", version)
		}
		wantContains(t, nodes[1].want(http.StatusOK, "GET", "/cluster/change", ""), "cartwheel cluster remove "+dead+" --force")
		if got := nodes[1].findingText(health.KindDown); !strings.Contains(got, "n4 is waiting to replace it") {
			t.Errorf("the status is %q", got)
		}
		nodes[0].postChange(http.StatusAccepted, `{"remove":["`+dead+`"],"force":true}`)
		env.awaitSettled(nodes...)
		nodes[1].wantLoss(dead + " was force-removed")
	})
}
