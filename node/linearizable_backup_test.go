package node

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/register"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

func TestRestoreOfLinearizableKeys(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startWithLocks(1)
		nodes[0].putLock("overwritten", "old")
		nodes[0].putLock("deleted", "old")
		rollBack := env.snapshot(nodes, 0)
		nodes[0].promise("overwritten", 500)
		nodes[0].promise("placeholder", 1)
		saved := nodes[0].putLock("overwritten", "new")
		nodes[0].putLock("created", "new")
		nodes[0].doLock("deleted", register.Delete, register.Value{})
		dir, _ := nodes[0].backUp("backup", "")
		nodes[0].restoreFrom(dir, backup.Options{}, "unchanged:3")

		wantSavedState := func(m *testNode) {
			t.Helper()
			m.wantLock("created", "new")
			m.wantLock("deleted", "")
			if version := m.wantLock("overwritten", "new"); version <= saved {
				t.Errorf("%s: the restored version %d is not above the saved version %d", m.cfg.Name, version, saved)
			}
			m.restoreFrom(dir, backup.Options{}, "unchanged:3")
		}
		nodes[0].stop()
		rollBack(".")
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		nodes[0].restoreFrom(dir, backup.Options{DryRun: true}, "restored:3")
		nodes[0].wantLock("overwritten", "old")
		nodes[0].restoreFrom(dir, backup.Options{}, "restored:3")
		wantSavedState(nodes[0])

		other := env.start(env.config("other", 7, 1))
		env.awaitSettled(other)
		other.restoreFrom(dir, backup.Options{DryRun: true}, "restored:2 unchanged:1")
		other.restoreFrom(dir, backup.Options{}, "restored:2 unchanged:1")
		wantSavedState(other)
		other.putLock("overwritten", "later")
		other.doLock("created", register.Delete, register.Value{})
		other.restoreFrom(dir, backup.Options{}, "deleted:1 unchanged:2")
		other.wantLock("created", "")
		other.restoreFrom(dir, backup.Options{Revive: true}, "revived:1 rewritten:1 unchanged:1")
		other.wantLock("created", "new")
		other.wantLock("overwritten", "later")
	})
}

func TestListsAndExportsShowOnlyValuesOfLinearizableKeys(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startWithLocks(3)
		m := nodes[0]
		m.putLock("value", "v")
		m.putLock("tombstone", "v")
		m.doLock("tombstone", register.Delete, register.Value{})
		// One owner has a placeholder where the others have no record.
		m.promise("placeholder", 500)
		if got := m.want(http.StatusOK, "GET", "/types/locks/buckets/b/keys?keys=true", "").body; strings.TrimSpace(got) != `{"keys":["value"]}` {
			t.Errorf("the list is %s", got)
		}
		c, err := client.New(client.Config{HTTPClient: env.http, Endpoints: []string{m.Self().HTTP}})
		must(t, err)
		var out strings.Builder
		export := bulk.Exporter{Client: c, Bucket: client.Bucket{Type: "locks", Name: "b"}, Out: recordfile.NewWriter(&out)}
		must(t, export.Run(t.Context()))
		if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"key":"value"`) || strings.Contains(got, "meta") {
			t.Errorf("the export is %s", got)
		}
	})
}

// The cluster goes on to later rounds after the backup, and the backup may have no linearizable key at all.
func TestVersionsRiseAboveThoseIssuedAfterTheBackup(t *testing.T) {
	for outcome, savedKeys := range map[string][]string{"": nil, "restored:1": {"saved"}} {
		withTestEnv(t, func(t *testing.T, env *testEnv) {
			time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) // The simulated time starts in 2000.
			nodes := env.startWithLocks(1)
			rollBack := env.snapshot(nodes, 0)
			for _, key := range savedKeys {
				nodes[0].putLock(key, "v")
			}
			dir, _ := nodes[0].backUp("backup", "")
			nodes[0].promise("lock", 500)
			issued := nodes[0].putLock("lock", "v")
			nodes[0].stop()
			rollBack(".")
			env.restart(nodes, 0)
			for _, m := range []*testNode{nodes[0], env.start(env.config("other", 7, 1))} {
				env.awaitSettled(m)
				m.restoreFrom(dir, backup.Options{}, outcome)
				if token := m.putLock("lock", "v"); token <= issued {
					t.Errorf("%s, with the saved keys %q: the token fell from %d to %d", m.cfg.Name, savedKeys, issued, token)
				}
				for _, key := range savedKeys {
					if version := m.wantLock(key, "v"); version <= issued {
						t.Errorf("%s: the restored version %d is not above %d", m.cfg.Name, version, issued)
					}
				}
			}
		})
	}
}
