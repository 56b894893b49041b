package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/repair/dataloss"
)

// wantLoss checks that the health summary, the metrics, the scrub and backups all show data loss,
// and that the report contains text.
func (m *testNode) wantLoss(text string) {
	t := m.env.t
	t.Helper()
	v := m.monitor.Health(t.Context())
	if !slices.ContainsFunc(v.Findings, func(f health.Finding) bool { return f.Kind == health.KindDataLoss }) || v.State != health.Degraded {
		t.Errorf("the health of %s is %q: %s", m.cfg.Name, v.State, v.Text)
	}
	wantContains(t, m.want(http.StatusOK, "GET", "/cluster/data-loss", ""), text)
	if resp := m.want(http.StatusOK, "GET", "/metrics", ""); strings.Contains(resp.body, "\ncartwheel_data_loss_unacknowledged 0\n") {
		t.Errorf("the metric of %s shows no data loss", m.cfg.Name)
	}
	if resp := m.want(http.StatusOK, "GET", "/cluster/scrub", ""); strings.Contains(resp.body, `"data_loss":0`) && len(v.Findings) == 1 {
		t.Errorf("a member's scrub shows no data loss: %s", resp.body)
	}
	dir, err := os.MkdirTemp(m.env.dir, "refused")
	must(t, err)
	wantErrorWith(t, m.backupJob().Backup(t.Context(), dir, ""), "cartwheel data-loss")
	j := m.backupJob()
	j.Partial = true
	wantErrorWith(t, j.Backup(t.Context(), dir, ""), "the backup is partial")
}

func (m *testNode) acknowledgeAll() {
	m.env.t.Helper()
	m.want(http.StatusNoContent, "POST", "/cluster/data-loss/acknowledge", acknowledgeBody(m.DataLoss()))
}

// acknowledgeBody returns the JSON request body that acknowledges the given incidents.
func acknowledgeBody(losses []dataloss.Incident) string {
	var ids []string
	for _, i := range losses {
		ids = append(ids, i.ID)
	}
	body, _ := json.Marshal(map[string]any{"ids": ids}) // strings always encode
	return string(body)
}

// checkDataLoss covers the routes for data-loss reports.
func (d *apiDriver) checkDataLoss() {
	d.node.losses.ReportMetadata(dataloss.PropertiesLost)
	for _, method := range []string{"GET", "HEAD"} {
		d.send(http.StatusOK, method, "/cluster/data-loss", "")
		d.sendTo(d.unready, 503, method, "/cluster/data-loss", "")
		d.send(http.StatusConflict, method, "/backup?partition=0", "")
	}
	d.send(http.StatusOK, "GET", "/cluster", "")
	const path = "/cluster/data-loss/acknowledge"
	ids := acknowledgeBody(d.node.DataLoss())
	d.sendTo(d.unready, 503, "POST", path, ids)
	for _, wrong := range []string{`{"ids":["unknown"]}`, `{"ids":[]}`, `{"id":"x"}`, ""} {
		d.send(http.StatusBadRequest, "POST", path, wrong)
	}
	d.send(http.StatusNoContent, "POST", path, ids, "Content-Type", "application/json")
}

// corruptTables flips a bit in the index of each table of a stopped node.
func (m *testNode) corruptTables() {
	t := m.env.t
	tables, err := filepath.Glob(filepath.Join(m.cfg.DataDir, "objects", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	for _, path := range tables {
		data, err := os.ReadFile(path)
		must(t, err)
		data[len(data)-40] ^= 1
		must(t, os.WriteFile(path, data, 0o600))
	}
}

func (m *testNode) wipeObjects() {
	must(m.env.t, os.RemoveAll(filepath.Join(m.cfg.DataDir, "objects")))
}

func TestDataLossIsReportedUntilAcknowledged(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		nodes[0].put("k", "v")
		saved, _ := nodes[0].backUp("saved", "")
		nodes[0].stop()
		nodes[0].corruptTables()
		for range 2 {
			env.restart(nodes, 0)
			env.awaitSettled(nodes...)
			nodes[0].wantLoss("n1 found corrupt data on its disk, and the only replicas of 16 partitions")
			nodes[0].restoreFrom(saved, backup.Options{}, "")
			nodes[0].get("k", "v")
			nodes[0].stop()
		}
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		nodes[0].acknowledgeAll()
		nodes[0].stop()
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		wantNoLoss(t, nodes...)
		wantContains(t, nodes[0].want(http.StatusOK, "GET", "/cluster/data-loss", ""), `"acknowledged":true`)
		nodes[0].backUp("next", "")
	})
}

// The report is still visible when the member that made it is down, and any other member can
// acknowledge it.
//
//test:heavy
func TestLossInABucketWithOneReplica(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		for _, key := range numberedKeys("k", 20) {
			nodes[0].put(key, "v")
		}
		nodes[2].stop()
		nodes[2].corruptTables()
		env.restart(nodes, 2)
		env.awaitSettled(nodes...)
		for _, m := range nodes {
			m.wantLoss("(n_val=1) are on n3")
		}
		nodes[2].stop()
		nodes[0].stop()
		env.restart(nodes, 0)
		env.await("the node to start", func() bool { return nodes[0].Ready() == nil })
		nodes[0].acknowledgeAll()
		env.restart(nodes, 2)
		env.awaitSettled(nodes...)
		wantNoLoss(t, nodes...)
	})
}

// After corruption, a fallback node cannot tell an undelivered hint from one whose key was reaped.
// It quarantines the hint, which may be the only replica of a write with w=1.
func TestQuarantinedHintIsReported(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		nodes[0].setProps(http.StatusNoContent, "b", `{"w":1}`)
		nodes[0].delete("k")
		env.awaitReaped(nodes, "k")
		nodes[1].stop()
		fallback := nodes[3]
		fallback.mergeLocally("k", nodes[1].self.UUID, value)
		fallback.repair.recovery.MarkReverted([]uint16{fallback.storageKey("k").Partition}, false)
		env.await("the quarantine", func() bool { return fallback.Reaping().SetAside > 0 })
		env.restart(nodes, 1)
		env.awaitSettled(nodes...)
		nodes[0].wantLoss("may exist only on " + fallback.cfg.Name)
	})
}

//test:heavy
func TestTwoLostDisks(t *testing.T) {
	for name, atOnce := range map[string]bool{"at the same time": true, "one after the other": false} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(3)
				nodes[0].put("k", "v")
				if atOnce {
					nodes[1].stop()
				}
				for i := range 2 {
					nodes[i].stop()
					nodes[i].wipeObjects()
					if env.restart(nodes, i); !atOnce {
						env.awaitSettled(nodes...)
					}
				}
				env.awaitSettled(nodes...)
				if atOnce {
					nodes[2].wantLoss("may exist only on n1, n2")
				} else {
					wantNoLoss(t, nodes...)
				}
			})
		})
	}
}

// Zone c acknowledges writes with one owner and one fallback, although it has no majority of any partition.
//
//test:heavy
func TestRemovalOfAnOwnerAndAFallbackNeedsForce(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(6, func(c *Config) { c.Zone = "aabbcc"[c.Name[1]-'1':][:1] })
		nodes[4].stop()
		nodes[5].stop()
		wantContains(t, nodes[0].postChange(http.StatusConflict, `{"remove":["n5","n6"]}`), "16 partitions may exist only on n5, n6")
		nodes[0].postChange(http.StatusAccepted, `{"remove":["n5","n6"],"force":true}`)
		env.awaitSettled(nodes[:4]...)
		wantNoLoss(t, nodes[:4]...) // The operator has accepted the risk.
		wantContains(t, nodes[1].want(http.StatusOK, "GET", "/cluster/data-loss", ""), "n5 was force-removed")
	})
}

// --force accepts a risk. The certain loss of whole replicas still has to be acknowledged.
//
//test:heavy
func TestRemovalOfAnOnlyReplica(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		nodes[2].stop()
		wantContains(t, nodes[0].postChange(http.StatusConflict, `{"remove":["n3"]}`), "(n_val=1) are on n3")
		nodes[0].postChange(http.StatusAccepted, `{"remove":["n3"],"force":true}`)
		env.awaitSettled(nodes[:2]...)
		nodes[1].wantLoss("n3 was force-removed")
	})
}

//test:heavy
func TestReplacementsThatRiskDataNeedForce(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5)
		for i := 3; i < 5; i++ {
			nodes[i].stop()
			nodes[i] = env.startJoiner(fmt.Sprint("n", i+3), i+3, func(c *Config) { c.Replace = fmt.Sprint("n", i+1) })
		}
		time.Sleep(time.Minute)
		if version := nodes[0].View().Ring.Version(); version != 1 {
			t.Fatalf("the ring has changed to version %d without an operator", version)
		}
		wantContains(t, nodes[1].want(http.StatusOK, "GET", "/cluster/change", ""), "cartwheel cluster remove n4 n5 --force")
		wantContains(t, nodes[0].postChange(http.StatusConflict, `{"join":["n6","n7"]}`), "may exist only on n4, n5")
		nodes[0].postChange(http.StatusAccepted, `{"remove":["n4","n5"],"force":true}`)
		env.awaitSettled(nodes...)
		wantNoLoss(t, nodes...)
	})
}
