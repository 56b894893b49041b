package operations

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// TestBackupDocument runs the examples of docs/operate/backup.md, and the command of its cron line.
func TestBackupDocument(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "pgrep")
	const page = "docs/operate/backup.md"
	text := lab.ReadFile(t, page)
	s, err := e2e.ParseConsole(text)
	_, cron, found := strings.Cut(text, " * * * ")
	if err != nil || !found {
		t.Fatalf("%s lacks commands or a cron line: %v", page, err)
	}
	cron, _, _ = strings.Cut(cron, "\n")
	cron = strings.NewReplacer(`\%`, "%", "/backups", ".").Replace(cron)
	s = append(s, e2e.Step{Commands: cron + "\ncartwheel restore latest --dry-run\n", WantTexts: []string{"2 unchanged"}})
	d := lab.StartDev(t, "--partitions", "8")
	spare := lab.StartCluster(t, 1)[0]
	d.AwaitReady(t)
	for _, problem := range d.RunSessionWithPrelude(t, "SPARE="+spare.HTTP+"\n", s, t.TempDir(), "http://"+d.HTTPAddr(0)) {
		t.Errorf("%s, %s", page, problem)
	}
}

// TestBackupAndRestoreThroughput backs up a cluster of three nodes and restores the backup into a
// new cluster. In its long form, it reports the throughput and the memory use.
func TestBackupAndRestoreThroughput(t *testing.T) {
	keys, partitions := 2000, 8
	if longtest.Enabled() {
		keys, partitions = 1_000_000, 256
	} else {
		t.Parallel()
	}
	dir, records := t.TempDir(), e2e.Records{Bucket: "b"}
	fill, saved := filepath.Join(dir, "fill.cwb"), filepath.Join(dir, "saved")
	// Each cluster stops at the end of its subtest, so that the next cluster has the CPU and the
	// disk to itself.
	inCluster := func(name string, do func(*testing.T, *e2e.Node)) {
		t.Run(name, func(t *testing.T) {
			nodes := lab.StartCluster(t, 3, "--partitions", fmt.Sprint(partitions))
			nodes[0].AwaitAlive(t, 3)
			do(t, nodes[0])
			for i := 0; i < keys; i += keys / 50 {
				if got, err := lab.Get("http://" + nodes[i%3].HTTP + records.Path(i)); err != nil || !bytes.Equal(got, records.Value(nil, i)) {
					t.Fatalf("record %d: %.40q, %v", i, got, err)
				}
			}
		})
	}
	inCluster("fast", func(t *testing.T, n *e2e.Node) {
		writeArchive(t, fill, records, keys, partitions)
		measureBackupCommand(t, n, "restore_fast", keys, "restore", fill, "--fast")
		if err := os.Remove(fill); err != nil {
			t.Fatal(err)
		}
		measureBackupCommand(t, n, "backup", keys, "backup", saved)
		measureBackupCommand(t, n, "backup_incremental", keys, "backup", saved+"2", "--since", saved)
	})
	inCluster("throttled", func(t *testing.T, n *e2e.Node) {
		measureBackupCommand(t, n, "restore_throttled", keys, "restore", saved+"2")
	})
}

// writeArchive writes the records to a backup archive, ordered by partition like a real backup.
// Restoring this archive is the fastest way to fill a cluster.
func writeArchive(t *testing.T, path string, records e2e.Records, keys, partitions int) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	const uuid = "00000000-0000-4000-8000-000000000001"
	r, err := ring.New(ring.Document{Cluster: uuid, Version: 1, Partitions: partitions, N: 1, Tokens: 1,
		Members: []ring.Member{{UUID: uuid, Name: "n", Weight: 1, Status: ring.StatusMember}}})
	check(err)
	name := func(i int) string { return ring.Key{Bucket: records.Bucket, Key: records.Key(i)}.Name() }
	numbers := make([][]int, partitions)
	for i := range keys {
		p := r.Partition(name(i))
		numbers[p] = append(numbers[p], i)
	}
	f, err := os.Create(path)
	check(err)
	defer f.Close()
	w, err := archive.NewWriter(f, archive.Header{Cluster: uuid})
	check(err)
	ids, now := vclock.NewActors(1), vclock.TimeOf(time.Now())
	for _, list := range numbers {
		for _, i := range list {
			write := vclock.Write{RequestID: vclock.NewRequestID(), Time: now, ContentType: "text/plain", Value: records.Value(nil, i)}
			check(w.Add(name(i), vclock.Record{}.Put(write, ids).Object))
		}
	}
	check(w.Close())
}

// measureBackupCommand runs a backup or restore command that must process all keys, and limits its
// peak memory to 150 MiB. The memory is measured only on systems with /proc.
func measureBackupCommand(t *testing.T, n *e2e.Node, name string, keys int, args ...string) {
	t.Helper()
	start, peakKiB := time.Now(), 0
	p := lab.Start(t, e2e.Command{Args: append(args, "--endpoint", n.HTTP)})
	for !p.ExitsWithin(20*time.Millisecond) && time.Since(start) < 3*e2e.LongTimeout {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid())) // The process may already have exited.
		if _, rest, ok := strings.Cut(string(status), "VmHWM:"); ok {
			if _, err := fmt.Sscan(rest, &peakKiB); err != nil {
				t.Fatal(err)
			}
		}
	}
	if code := p.Wait(t, e2e.ShortTimeout); code != 0 || p.Stderr.CheckContains(fmt.Sprintf("%d objects", keys)) != nil {
		t.Fatalf("%s: exit code %d: %s", name, code, p.Stderr.String())
	}
	if longtest.Enabled() {
		t.Attr(name+"_objects_per_second", fmt.Sprintf("%.0f", float64(keys)/time.Since(start).Seconds()))
		t.Attr(name+"_peak_mib", fmt.Sprint(peakKiB>>10))
	}
	if peakKiB > 150<<10 {
		t.Errorf("%s took %d MiB", name, peakKiB>>10)
	}
}
