package clustertest

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/backupjob"
)

// prefixJob returns a job that revives the keys with a prefix in the bucket "b".
func prefixJob(m *nodetest.Node, typ, prefix string) *backupjob.Job {
	j := m.BackupJob()
	j.Type = typ
	j.Bucket = "b"
	j.Prefix = prefix
	j.Revive = true
	return j
}

func TestRestoreOfAPrefixUndoesOneDrop(t *testing.T) {
	routes := map[string]string{"default": "/keys/", "counters": "/datatypes/", "consistent": "/keys/"}
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		m := nodes[0]
		write := func(keys ...string) {
			for typ, route := range routes {
				for _, key := range keys {
					m.Want(204, "POST", "/v1/types/"+typ+"/buckets/b"+route+key, "7")
				}
			}
			env.AwaitMetadata(nodes)
			time.Sleep(time.Millisecond) // The cutoff of a drop must be later than the writes.
		}

		m.SetProps(204, "b", `{"pr":2}`)
		write("app/old", "app", "erased/app/x")
		base, _ := m.BackUp("base", "")
		write("app/new")
		dir, saved := m.BackUp("incremental", base)
		if saved.Reused == 0 {
			t.Fatal("the second backup is not incremental")
		}
		nodetest.Must(t, os.RemoveAll(base))

		m.Want(204, "DELETE", "/v1/buckets/b/props", "")
		for typ := range routes {
			for _, prefix := range []string{"erased/", "app/"} {
				m.Want(200, "DELETE", "/v1/types/"+typ+"/buckets/b/keys?prefix="+prefix+"&confirm=b", "")
			}
		}

		for typ, route := range routes {
			bucket := "/v1/types/" + typ + "/buckets/b"
			for _, step := range []struct {
				revive, dryRun bool
				counts, keys   string
			}{
				{false, false, "map[deleted:2]", `["app"]`},
				{true, true, "map[revived:2]", `["app"]`},
				{true, false, "map[revived:2]", `["app","app/new","app/old"]`},
				{true, false, "map[unchanged:2]", `["app","app/new","app/old"]`},
			} {
				j := prefixJob(m, typ, "app/")
				j.Revive = step.revive
				j.DryRun = step.dryRun
				err := j.Restore(t.Context(), dir)
				nodetest.Must(t, nodetest.UnlessFinished(err))
				if hasLeftOutKeys := strings.Contains(fmt.Sprint(err), "--revive"); hasLeftOutKeys == step.revive {
					t.Errorf("in the type %s, the step %+v returns %v", typ, step, err)
				}

				if p := j.Progress(); fmt.Sprint(nodetest.Outcomes(j)) != step.counts || p.Done != p.Total {
					t.Errorf("in the type %s, the step %+v ends with %+v", typ, step, p)
				}
				nodetest.WantContains(t, m.Want(200, "GET", bucket+"/keys", ""), step.keys)
			}
			nodetest.WantContains(t, m.Want(200, "GET", bucket+route+"app/old", ""), "7")
		}

		nodetest.WantContains(t, m.Want(200, "GET", "/v1/buckets/b/props", ""), `"pr":0`) // The reset still applies.
		if err := prefixJob(m, "", "typo/").Restore(t.Context(), dir); err == nil || !strings.Contains(err.Error(), `the prefix "typo/"`) {
			t.Errorf("the restore of a prefix without keys returns %v", err)
		}
	})
}

func TestRestoreOfAPrefixCreatesItsTypeInAnotherCluster(t *testing.T) {
	const keys = "/v1/types/locks/buckets/b/keys"
	var stream bytes.Buffer
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Want(204, "PUT", "/v1/types/locks/props", `{"consistent":true}`, nodetest.AsJSON...)
		m.Want(204, "PUT", keys+"/app/a", "1")
		m.Want(204, "PUT", keys+"/other", "1")
		nodetest.Must(t, m.BackupJob().BackupStream(t.Context(), &stream))
	})

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		nodetest.Must(t, prefixJob(m, "locks", "app/").RestoreStream(t.Context(), &stream))
		nodetest.WantContains(t, m.Want(200, "GET", keys, ""), `["app/a"]`)
	})
}
