package upgrades

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// unsupportedRelease is 0.13.0, the newest release with which a node does not work.
var unsupportedRelease = newRelease("ab580391")

const upgradeAdvice = "upgrade all members to 0.14.0 first"

func TestOlderReleaseAdmitsAnEmptyNode(t *testing.T) {
	t.Parallel()
	members := lab.StartClusterWithBinary(t, unsupportedRelease.newLab(t), 3)
	members[0].MustPut(t, "/v1/buckets/b/keys/before")

	joiner := lab.NewNode(t, "n4", filepath.Join(t.TempDir(), "n4"), "--join", members[0].Peer)
	joiner.Start(t)
	code := joiner.Wait(t, e2e.ShortTimeout)
	message := joiner.ErrorMessage(t)
	if code == 0 || !strings.Contains(message, upgradeAdvice) {
		t.Fatalf("the new node exited with code %d: %s", code, message)
	}
	members[1].MustPut(t, "/v1/buckets/b/keys/meanwhile")

	// The operator follows the advice.
	command := regexp.MustCompile(`"cartwheel (.+?)"`).FindStringSubmatch(message)
	if command == nil {
		t.Fatalf("the message names no command: %s", message)
	}
	lab.AwaitCommandOutput(t, members[0], "", append(strings.Fields(command[1]), "--yes")...)
	lab.AwaitCommandOutput(t, members[0], "no membership change", "cluster", "status")
	lab.AwaitCommandOutput(t, members[0], "healthy: all 3 members are up", "status", "--check")
	for _, key := range []string{"before", "meanwhile"} {
		mustSend(t, members[2], http.StatusOK, "GET", "/v1/buckets/b/keys/"+key+"?r=all", "")
	}
}

func TestOlderReleaseCannotJoin(t *testing.T) {
	t.Parallel()
	older := unsupportedRelease.newLab(t)
	member := lab.StartCluster(t, 1)[0]

	joiner := lab.NewNode(t, "n2", filepath.Join(t.TempDir(), "n2"), "--join", member.Peer)
	joiner.Lab = older
	joiner.Start(t)
	code := joiner.Wait(t, e2e.ShortTimeout)
	if message := joiner.ErrorMessage(t); code == 0 || !strings.Contains(message, upgradeAdvice) {
		t.Fatalf("the older node exited with code %d: %s", code, message)
	}

	if view := member.ClusterView(t); view.RingVersion != 1 {
		t.Errorf("the cluster has changed: %+v", view)
	}
}

func TestOlderReleaseNeedsAFullStop(t *testing.T) {
	t.Parallel()
	nodes := lab.StartClusterWithBinary(t, unsupportedRelease.newLab(t), 3)
	nodes[0].MustPut(t, "/v1/buckets/b/keys/before")

	nodes[0].RestartWithBinary(t, lab)
	lab.AwaitCommandOutput(t, nodes[0], upgradeAdvice, "status")
	mustSend(t, nodes[0], http.StatusServiceUnavailable, "PUT", "/v1/buckets/b/keys/mixed", "v")
	mustSend(t, nodes[1], http.StatusServiceUnavailable, "GET", "/v1/buckets/b/keys/before?pr=all", "")
	nodes[1].MustPut(t, "/v1/buckets/b/keys/meanwhile")

	for _, n := range nodes {
		if code := n.Stop(t, syscall.SIGTERM); code != 0 {
			t.Fatalf("%s exited with code %d", n.Name, code)
		}
		n.Lab = lab
	}
	e2e.Restart(t, nodes, nodes...)
	lab.AwaitCommandOutput(t, nodes[0], "healthy: all 3 members are up", "status", "--check")
	for _, key := range []string{"before", "meanwhile"} {
		mustSend(t, nodes[0], http.StatusOK, "GET", "/v1/buckets/b/keys/"+key+"?r=all", "")
	}
}
