package clustertest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/model/register"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

func TestRestoreOfLinearizableKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithLocks(env, 1)
		putLock(nodes[0], "overwritten", "old")
		putLock(nodes[0], "deleted", "old")
		rollBack := env.Snapshot(nodes, 0)
		promise(nodes[0], "overwritten", 500)
		promise(nodes[0], "placeholder", 1)
		saved := putLock(nodes[0], "overwritten", "new")
		putLock(nodes[0], "created", "new")
		doLock(nodes[0], "deleted", register.Delete, register.Value{})
		dir, _ := nodes[0].BackUp("backup", "")
		nodes[0].RestoreFrom(dir, backup.Options{}, "unchanged:3")

		wantSavedState := func(m *nodetest.Node) {
			t.Helper()
			wantLock(m, "created", "new")
			wantLock(m, "deleted", "")
			if version := wantLock(m, "overwritten", "new"); version <= saved {
				t.Errorf("%s: the restored version %d is not above the saved version %d", m.Config.Name, version, saved)
			}
			m.RestoreFrom(dir, backup.Options{}, "unchanged:3")
		}
		nodes[0].Stop()
		rollBack(".")
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		nodes[0].RestoreFrom(dir, backup.Options{DryRun: true}, "restored:3")
		wantLock(nodes[0], "overwritten", "old")
		nodes[0].RestoreFrom(dir, backup.Options{}, "restored:3")
		wantSavedState(nodes[0])

		other := env.Start(env.Config("other", 7, 1))
		env.AwaitSettled(other)
		other.RestoreFrom(dir, backup.Options{DryRun: true}, "restored:3")
		other.RestoreFrom(dir, backup.Options{}, "restored:3")
		wantSavedState(other)
		putLock(other, "overwritten", "later")
		doLock(other, "created", register.Delete, register.Value{})
		other.RestoreFrom(dir, backup.Options{}, "deleted:1 rewritten:1 unchanged:1") // So soon, another restore could have written the key.
		wantLock(other, "created", "")
		other.RestoreFrom(dir, backup.Options{Revive: true}, "revived:1 rewritten:1 unchanged:1")
		wantLock(other, "created", "new")
		wantLock(other, "overwritten", "later")
	})
}

func TestOlderBackupDoesNotUndoARestoredDelete(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startWithLocks(env, 1)[0]
		putLock(m, "deleted", "old")
		older, _ := m.BackUp("older", "")
		doLock(m, "deleted", register.Delete, register.Value{})
		newer, _ := m.BackUp("newer", "")

		other := env.Start(env.Config("other", 7, 1))
		env.AwaitSettled(other)
		other.RestoreFrom(newer, backup.Options{}, "restored:1")
		if got := other.Want(http.StatusOK, "GET", "/types/locks/buckets/b/keys?keys=true", "").Body; strings.TrimSpace(got) != `{"keys":[]}` {
			t.Errorf("the list is %s", got)
		}
		other.RestoreFrom(older, backup.Options{}, "deleted:1")
		wantLock(other, "deleted", "")
		other.RestoreFrom(newer, backup.Options{}, "unchanged:1")
		other.RestoreFrom(older, backup.Options{Revive: true}, "revived:1")
		wantLock(other, "deleted", "old")
	})
}

func TestListsAndExportsShowOnlyValuesOfLinearizableKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithLocks(env, 3)
		m := nodes[0]
		putLock(m, "value", "v")
		putLock(m, "tombstone", "v")
		doLock(m, "tombstone", register.Delete, register.Value{})
		// One owner has a placeholder where the others have no record.
		promise(m, "placeholder", 500)
		if got := m.Want(http.StatusOK, "GET", "/types/locks/buckets/b/keys?keys=true", "").Body; strings.TrimSpace(got) != `{"keys":["value"]}` {
			t.Errorf("the list is %s", got)
		}
		c, err := client.New(client.Config{HTTPClient: env.HTTP, Endpoints: []string{m.Self().HTTP}})
		nodetest.Must(t, err)
		var out strings.Builder
		export := bulk.Exporter{Client: c, Bucket: client.Bucket{Type: "locks", Name: "b"}, Out: recordfile.NewWriter(&out)}
		nodetest.Must(t, export.Run(t.Context()))
		if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"key":"value"`) || strings.Contains(got, "meta") {
			t.Errorf("the export is %s", got)
		}
	})
}

// The cluster goes on to later rounds after the backup, and the backup may have no linearizable key at all.
func TestVersionsRiseAboveThoseIssuedAfterTheBackup(t *testing.T) {
	for outcome, savedKeys := range map[string][]string{"": nil, "restored:1": {"saved"}} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) // The simulated time starts in 2000.
			nodes := startWithLocks(env, 1)
			rollBack := env.Snapshot(nodes, 0)
			for _, key := range savedKeys {
				putLock(nodes[0], key, "v")
			}
			dir, _ := nodes[0].BackUp("backup", "")
			promise(nodes[0], "lock", 500)
			issued := putLock(nodes[0], "lock", "v")
			nodes[0].Stop()
			rollBack(".")
			env.Restart(nodes, 0)
			for _, m := range []*nodetest.Node{nodes[0], env.Start(env.Config("other", 7, 1))} {
				env.AwaitSettled(m)
				m.RestoreFrom(dir, backup.Options{}, outcome)
				if token := putLock(m, "lock", "v"); token <= issued {
					t.Errorf("%s, with the saved keys %q: the token fell from %d to %d", m.Config.Name, savedKeys, issued, token)
				}
				for _, key := range savedKeys {
					if version := wantLock(m, key, "v"); version <= issued {
						t.Errorf("%s: the restored version %d is not above %d", m.Config.Name, version, issued)
					}
				}
			}
		})
	}
}
