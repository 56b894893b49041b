package clustertest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestRestoreAdaptsQuorumsToAClusterWithoutZones(t *testing.T) {
	for zone, wantR := range map[string]string{"": "quorum", "west": "local_quorum"} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			source := env.StartCluster(1, func(c *node.Config) { c.Zone = "east" })[0]
			const levels = `{"r":"local_quorum","w":"each_quorum","rw":"local_quorum","dw":"local_quorum"}`
			source.SetProps(http.StatusNoContent, "b", levels)
			source.Want(http.StatusNoContent, "PUT", "/types/t/props", `{"props":`+levels+`}`, "Content-Type", "application/json")
			buckets := []string{"/buckets/b", "/types/t/buckets/b"}
			for _, bucket := range buckets {
				source.Want(http.StatusNoContent, "PUT", bucket+"/keys/k", "v", nodetest.AsText...)
			}
			dir, _ := source.BackUp("backup", "")

			cfg := env.Config("spare", 9, 1)
			cfg.Zone = zone
			spare := env.Start(cfg)
			env.Await("the spare node", func() bool { return spare.Ready() == nil })
			for _, dryRun := range []bool{true, false} {
				j, notes := spare.BackupJob(), ""
				j.DryRun, j.Notify = dryRun, func(text string) { notes += text + "\n" }
				if err := j.Restore(t.Context(), dir); nodetest.UnlessFinished(err) != nil || (err != nil) != (zone == "") {
					t.Errorf("zone %q, dry run %v: the restore returns %v", zone, dryRun, err)
				}
				if isExplained := strings.Count(notes, "quorum replaces r=local_quorum, w=each_quorum") == len(buckets); isExplained != (zone == "") {
					t.Errorf("zone %q, dry run %v: the messages are %q", zone, dryRun, notes)
				}
			}
			for _, bucket := range buckets {
				nodetest.WantContains(t, spare.Want(http.StatusOK, "GET", bucket+"/props", ""), `"r":"`+wantR+`"`)
				spare.Want(http.StatusOK, "GET", bucket+"/keys/k", "")
				spare.Want(http.StatusNoContent, "PUT", bucket+"/keys/new", "v", nodetest.AsText...)
				spare.Want(http.StatusNoContent, "DELETE", bucket+"/keys/k", "")
			}
		})
	}
}

func TestPartialBackupCountsTheOutageBeforeItsStart(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"})
		nodes[0].Put("k", "v")
		for _, m := range nodes[3:] {
			m.Stop()
			env.AwaitDown(nodes[:3], m)
		}
		for _, wantWait := range []bool{true, false} { // The outage is new for the first backup, and a minute old for the second.
			j, start := nodes[0].BackupJob(), time.Now()
			j.Partial, j.RetryFor, j.Bucket = true, time.Minute, "b"
			nodetest.WantErrorWith(t, j.Backup(t.Context(), t.TempDir(), ""), "the backup is partial")
			if took := time.Since(start); took > j.RetryFor/2 != wantWait { // simulated time
				t.Errorf("the backup took %v; want a wait: %v", took, wantWait)
			}
		}
	})
}
