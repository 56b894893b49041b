package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

func moreDataPlan(t *testing.T, args ...string) *plan {
	o, err := parseFlags(append([]string{"--more-data"}, args...), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.systems = []*system{cartwheelSystem(), etcdSystem()}
	return &o.plan
}

func TestMoreDataTrials(t *testing.T) {
	p := moreDataPlan(t, "--phases", "limited-zipfian,in-memory", "--ops", "put-v1,put,get-quorum")
	trials := p.roundTrials(0)
	if len(trials) != 2*(2+3*5) || trials[0].phase != phaseInMemory || trials[1].index != warmUpIndex {
		t.Fatalf("the trials are %+v", trials)
	}
	for _, trial := range trials {
		wantKeys, wantDistribution, wantOps := 1_000_000, workload.Uniform, int64(195_584)
		if trial.phase != phaseInMemory {
			wantKeys, wantDistribution, wantOps = 1_600_000, workload.Zipfian, 113_664
		}
		if trial.name == getQuorum || trial.index == warmUpIndex {
			wantOps = 0
		}
		var l load.Config
		err := p.configureMoreDataLoad(&l, trial)
		if err != nil || l.Keys.Len() != int64(wantKeys) || l.Keys.String() != wantDistribution || l.MaxOps != wantOps {
			t.Errorf("%+v: %d %v keys, %d operations, %v", trial, l.Keys.Len(), l.Keys, l.MaxOps, err)
		}
	}
	if p.moreData.LimitedKeys*p.valueBytes < 3*p.moreData.LimitMiB<<20 {
		t.Error("the default data is less than three times the limit")
	}
}

func TestV1PutIsComparedWithPutOfEtcdAndWithV1PutOfBaseline(t *testing.T) {
	p := moreDataPlan(t, "--phases", phaseInMemory)
	baseline := *p.systems[0]
	baseline.name, p.systems = baselineName, append(p.systems, &baseline)
	var samples []Sample
	for _, s := range []Sample{
		{System: "cartwheel-go", Op: putV1, Rate: 12, DiskReads: 0.25}, {System: baselineName, Op: putV1, Rate: 3}, {System: baselineName, Op: put, Rate: 5},
		{System: "etcd-shared", Op: put, Rate: 6}, {System: "etcd-shared", Op: putUncompacted, Rate: 7},
	} {
		s.Phase = phaseInMemory
		samples = append(samples, s)
	}
	table := (&Report{Rows: computeRows(samples, p.emptyRows())}).renderMarkdown()
	_, row, _ := strings.Cut(strings.Join(strings.Fields(string(table)), " "), "| /v1 PUT W=2 | cartwheel-go |")
	if !strings.Contains(row, "| 0.25 | 2.00 | - | - | 4.00 | - | - |") {
		t.Errorf("wrong disk reads or ratios in\n%s", table)
	}
}

// TestMoreDataStates follows real servers through both states, and checks the kernel's view of them after each trial.
func TestMoreDataStates(t *testing.T) {
	_, args := shortRunArgs(t, "--more-data", "--limited-keys", "300", "--hot-keys", "10", "--overwrites", "2", "--cycles", "0",
		"--for", "200ms", "--phase-warm-up", "200ms", "--phases", "in-memory,limited")
	own := memlimit.Cgroups(os.DirFS("/"))
	if os.Geteuid() != 0 || len(own) == 0 || readNumber(own[0]+"/memory.limit_in_bytes") == 0 {
		t.Skip("needs root and the memory controller of cgroup v1")
	}
	if probe, err := os.MkdirTemp(own[0], "cartwheel-peers-"); err != nil {
		t.Skipf("needs root and the memory controller of cgroup v1: %v", err)
	} else if err := os.Remove(probe); err != nil {
		t.Fatal(err)
	}
	if _, err := exec.LookPath("etcd"); err != nil {
		t.Skip("needs etcd")
	}
	o, err := parseFlags(args, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.log, o.baseline = t.Output(), o.cartwheel
	if missing, err := o.selectSystems(t.Context()); err != nil || len(missing) > 0 ||
		!slices.Equal(systemNames(o.systems), []string{"cartwheel-go", "etcd-shared", baselineName}) {
		t.Fatalf("selected %v without %v: %v", systemNames(o.systems), missing, err)
	}
	for _, s := range o.systems[:2] {
		t.Run(s.name, func(t *testing.T) {
			c, err := s.startCluster(t.Context(), t.TempDir())
			defer func() {
				if err := c.discard(); err != nil {
					t.Error(err)
				}
				for _, server := range c.servers {
					if _, err := os.Stat(server.cgroup); err == nil {
						t.Errorf("the cgroup %s is left", server.cgroup)
					}
				}
			}()
			if err != nil {
				t.Fatal(err)
			}
			firstPid := c.servers[0].Pid()
			for _, trial := range o.roundTrials(0) {
				if trial.system != s {
					continue
				}
				if sample, err := o.runTrial(t.Context(), c, trial); err != nil || sample.Errors > 0 || c.servers[0].Pid() == firstPid {
					t.Fatalf("the trial failed, or the servers were not restarted: %+v, %v", sample, err)
				}
				checkMemoryState(t, c, trial.phase == phaseLimited)
			}
			if c.compactHistory != nil {
				if err := c.forEachServer((*server).Resume); err != nil {
					t.Fatal(err)
				}
				checkHistoryIsCompacted(t, c)
			}
		})
	}
}

func readNumber(path string) int {
	text, _ := os.ReadFile(path)
	n, _ := strconv.Atoi(string(bytes.TrimSpace(text))) // The callers expect a number other than 0.
	return n
}

func checkMemoryState(t *testing.T, c *cluster, limited bool) {
	t.Helper()
	if locked := sumProcFields(os.Getpid(), "status", "VmLck:", 0, 1); (locked == 0) != limited {
		t.Errorf("%.0f KiB are locked", locked)
	}
	for _, s := range c.servers {
		if stat, err := os.ReadFile("/proc/" + strconv.Itoa(s.Pid()) + "/stat"); !bytes.Contains(stat, []byte(") T ")) {
			t.Errorf("%s is not paused after its trial: %s, %v", s.log, stat, err)
		}
		if limited && (readNumber(filepath.Join(s.cgroup, "cgroup.procs")) != s.Pid() ||
			readNumber(filepath.Join(s.cgroup, "memory.limit_in_bytes")) != 512<<20) {
			t.Errorf("%s is not alone in a cgroup of 512 MiB", s.log)
		}
		if limited && pagesRead(s.Pid()) == 0 {
			t.Errorf("%s has read nothing from the disk, so its files were not evicted", s.log)
		}
	}
}

func checkHistoryIsCompacted(t *testing.T, c *cluster) {
	args := c.servers[0].args
	db, err := openEtcd(c, []string{args[slices.Index(args, "--listen-client-urls")+1]})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := db.Get(ctx, load.KeyName(0), clientv3.WithRev(2)); !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("a read of an old revision returned %v", err)
	}
}
