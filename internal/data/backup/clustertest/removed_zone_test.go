package clustertest

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// West is force-removed while it is down, and is then restarted to rescue its writes.
func TestPartialBackupDoesNotWaitForTheZoneThatRemovedIt(t *testing.T) {
	longtest.Heavy(t)
	for name, isDisconnected := range map[string]bool{"disconnected": true, "aware of its removal": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				zones := []string{"west", "west", "west", "east", "east"}
				nodes := env.StartCluster(len(zones), nodetest.TwoPartitions, func(c *node.Config) { c.Zone, zones = zones[0], zones[1:] })
				env.AwaitInSync(nodes)
				nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":5,"r":"local_quorum","w":"local_quorum"}`)
				env.AwaitInSync(nodes)
				west, east := nodes[:3], nodes[3:] // West has the majority of the votes.
				env.CutApart(east, west)
				west[0].Put("stranded", "v")
				for _, m := range west {
					m.Stop()
				}
				east[0].PostChange(http.StatusAccepted, `{"remove":["n1","n2","n3"],"force":true}`)
				env.AwaitSettled(east...)
				if !isDisconnected {
					env.Net.HealAll()
				}
				for i := range west {
					env.Restart(west, i)
				}
				env.Await("west's ring", func() bool { return west[0].View() != nil })

				j, dir, start := west[0].BackupJob(), t.TempDir(), time.Now()
				j.Partial, j.RetryFor = true, time.Minute
				nodetest.WantErrorWith(t, j.Backup(t.Context(), dir, ""), "the backup is partial")
				if took, keys := time.Since(start), nodetest.SavedKeys(t, dir); took > j.RetryFor/3 || !slices.Contains(keys, "stranded") { // simulated time
					t.Errorf("the backup took %v, and has the keys %v", took, keys)
				}
			})
		})
	}
}
