package clustertest

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/backupjob"
)

// With two of five members down, a partial backup saves every key that a remaining member has, and
// names exactly the partitions that have lost two owners. An incremental backup fills the gaps
// later.
func TestPartialBackup(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(5), "b", "k")
		m, keys := nodes[2], nodetest.NumberedKeys("k", 80)
		slices.Sort(keys)
		for _, key := range keys {
			m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key+"?w=all", "v", nodetest.AsText...)
		}
		var want []int
		for partition := range m.View().Ring.Partitions() {
			owns := func(n *nodetest.Node) bool { return m.View().Ring.Owns(m.RingIndexOf(n), uint16(partition), 3) }
			if owns(nodes[0]) && owns(nodes[1]) {
				want = append(want, partition)
			}
		}
		var notes []string
		newJob := func(partial bool) *backupjob.Job {
			j := m.BackupJob()
			notes, j.Partial, j.Notify = nil, partial, func(text string) { notes = append(notes, text) }
			return j
		}
		wantNamed := func(what string) {
			t.Helper()
			if text := strings.Join(notes, "\n"); !strings.Contains(text, "gap in partition") || !strings.Contains(text, "member "+nodes[0].Config.Name) {
				t.Errorf("%s does not name the gaps: %q", what, notes)
			}
		}
		wantGaps := func(what string, err error) {
			t.Helper()
			partial, ok := errors.AsType[*backupjob.PartialError](err)
			if !ok {
				t.Fatalf("%s: %v", what, err)
			}
			var got []int
			for _, gap := range partial.Gaps {
				got = append(got, gap.Partition)
			}
			wantNamed(what)
			if !slices.Equal(got, want) {
				t.Errorf("%s has gaps in %v, want %v", what, got, want)
			}
		}
		dir := func(name string) string { return filepath.Join(env.Dir, name) }
		nodetest.Must(t, newJob(true).Backup(t.Context(), dir("before"), ""))

		nodes[0].Stop()
		nodes[1].Stop()
		nodetest.WantErrorWith(t, newJob(false).Backup(t.Context(), dir("partial"), ""), "--partial")
		start := time.Now()
		wantGaps("the resumed backup", newJob(true).Backup(t.Context(), dir("partial"), ""))
		if took := time.Since(start); took > 20*time.Second { // simulated time
			t.Errorf("the backup took %v, so it has waited for the owners more than once", took)
		}
		if got := nodetest.SavedKeys(t, dir("partial")); !slices.Equal(got, keys) {
			t.Errorf("the partial backup has %d of %d keys", len(got), len(keys))
		}
		wantGaps("a backup since a complete one", newJob(true).Backup(t.Context(), dir("second"), dir("before")))
		wantGaps("a backup since a partial one", newJob(true).Backup(t.Context(), dir("third"), dir("partial")))
		var stream bytes.Buffer
		wantGaps("the stream", newJob(true).BackupStream(t.Context(), &stream))

		env.Restart(nodes, 0)
		env.Restart(nodes, 1)
		env.AwaitInSync(nodes)
		j := newJob(false)
		nodetest.Must(t, j.Backup(t.Context(), dir("after"), dir("partial")))
		wantNamed("--since")
		if reused := j.Progress().Counts[backupjob.Reused]; int(reused) != 16-len(want) {
			t.Errorf("%d files were reused, and %d of 16 had gaps", reused, len(want))
		}
		for name, format := range map[string]int{"before": 1, "partial": 2, "after": 1} {
			manifest, err := os.ReadFile(dir(name) + "/manifest.cwb")
			nodetest.Must(t, err)
			if !bytes.HasPrefix(manifest, fmt.Appendf(nil, "cartwheel backup %d\n", format)) {
				t.Errorf("the manifest of %s begins with %.20q", name, manifest)
			}
		}

		m = env.Start(env.Config("spare", 9, 1))
		env.Await("the spare node", func() bool { return m.Ready() == nil })
		j = newJob(false)
		j.DryRun = true
		wantGaps("the dry run", j.Restore(t.Context(), dir("partial")))
		wantGaps("the restore", newJob(false).Restore(t.Context(), dir("partial")))
		m.WantList(nodetest.KeyQueries[0], keys)
		wantGaps("the restore of the stream", newJob(false).RestoreStream(t.Context(), &stream))
		nodetest.Must(t, newJob(false).Restore(t.Context(), dir("after")))
		want = want[:1]
		wantGaps("the restore of one file", newJob(false).Restore(t.Context(), fmt.Sprintf("%s/%05d.cwb", dir("partial"), want[0])))
	})
}

// All owners are down, and a partial backup still saves the writes that fallbacks have accepted.
func TestPartialBackupSavesHints(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartWithTwoOwnersDown(func([]*nodetest.Node) {})
		nodes[0].Stop()
		env.Await("the last owner to be seen down", func() bool { return !nodes[3].View().Alive[nodes[3].RingIndexOf(nodes[0])] })
		nodes[3].Put("k", "v")
		j, dir := nodes[4].BackupJob(), t.TempDir()
		j.Partial = true
		nodetest.WantErrorWith(t, j.Backup(t.Context(), dir, ""), "the backup is partial")
		if got := nodetest.SavedKeys(t, dir); !slices.Equal(got, []string{"k"}) {
			t.Errorf("saved %q", got)
		}
	})
}
