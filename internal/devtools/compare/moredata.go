package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/testkit/sizebench"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

const (
	phaseInMemory = "in-memory" // all files are locked in the page cache
	phaseLimited  = "limited"   // each server has its own memory cgroup, which also limits its page cache
	zipfian       = "-zipfian"  // the suffix of a phase whose keys are not chosen uniformly

	// warmUpIndex marks the first trial of a phase, which is not reported.
	warmUpIndex = -1

	// From 4 GiB of --memory, a node has large memtables, and one compaction cycle would take several minutes.
	inMemoryMiB = 3 << 10
	// A node compacts level 0 after 20 memtables. With the names n1 to n3, a memtable has 9.55 MiB, or 5.55 MiB if --memory
	// is below 1 GiB (see storage/internal/lsm).
	cycleBytes, smallCycleBytes = 191 << 20, 111 << 20

	// After this many requests, etcd has a snapshot, and does not load the earlier requests into memory when it restarts.
	etcdSnapshotCount = 10_000
	// These writes let the servers and clients reconnect before a trial.
	writesAfterPause = 2_000
)

// moreDataPhases returns the phases of --more-data in the order in which they must run.
func moreDataPhases() []string {
	return []string{phaseInMemory, phaseInMemory + zipfian, phaseLimited, phaseLimited + zipfian}
}

// MoreDataSettings describes the trials of --more-data.
type MoreDataSettings struct {
	Phases      []string      `json:"phases"`
	LimitMiB    int           `json:"limit_mib"`
	LimitedKeys int           `json:"limited_keys"`
	HotKeys     int           `json:"hot_keys"`
	Overwrites  int           `json:"overwrites"`
	Cycles      int           `json:"cycles"`
	WarmUp      time.Duration `json:"warm_up_ns"`
}

func (m *MoreDataSettings) defineFlags(f *flag.FlagSet) {
	choiceFlag(f, &m.Phases, "phases", "with --more-data, the phases to measure", moreDataPhases())
	f.IntVar(&m.LimitMiB, "limit-mib", 512, "with --more-data, the memory of each server in the limited phases")
	f.IntVar(&m.LimitedKeys, "limited-keys", 1_600_000, "with --more-data, the keys in the limited phases")
	f.IntVar(&m.HotKeys, "hot-keys", 0, "with --more-data, the keys that the trials and --overwrites use; 0 uses all keys")
	f.IntVar(&m.Overwrites, "overwrites", 0, "with --more-data, how often Cartwheel's Go client first overwrites each hot key")
	f.IntVar(&m.Cycles, "cycles", 1, "with --more-data, the compaction cycles in each trial of writes; 0 uses --for instead")
	f.DurationVar(&m.WarmUp, "phase-warm-up", 15*time.Second, "with --more-data, length of the writes that start each phase")
}

// check validates the flags, and sorts the phases.
func (m *MoreDataSettings) check(keys int) error {
	m.Phases = slices.DeleteFunc(moreDataPhases(), func(phase string) bool { return !slices.Contains(m.Phases, phase) })
	if m.LimitedKeys < keys || m.HotKeys > keys || min(m.HotKeys, m.Overwrites, m.Cycles) < 0 || m.WarmUp <= 0 ||
		m.LimitMiB < 256 || m.LimitMiB > 4096 {
		return errors.New("use 0 <= --hot-keys <= --keys <= --limited-keys, a --limit-mib of 256 to 4096, " +
			"a positive --phase-warm-up, and no negative --overwrites or --cycles")
	}
	return nil
}

// nodeMemoryMiB returns the --memory of a Cartwheel node. In a cgroup, that is the node's default.
func (m *MoreDataSettings) nodeMemoryMiB(phase string) int {
	if strings.HasPrefix(phase, phaseLimited) {
		return int(memlimit.Machine{Cgroup: int64(m.LimitMiB)}.Default())
	}
	return inMemoryMiB
}

// etcdHeapMiB returns the GOMEMLIMIT without which etcd's heap would outgrow its cgroup. Cartwheel sets such a limit by itself.
func (m *MoreDataSettings) etcdHeapMiB() int { return m.LimitMiB * 4 / 5 }

// cycleWrites returns the number of writes that covers the trial's compaction cycles, which is the same for both stores.
// It returns 0 if the trial has a fixed duration.
func (p *plan) cycleWrites(t trial) int64 {
	switch {
	case t.name != put && t.name != putV1 || t.index == warmUpIndex:
		return 0
	case p.moreData.nodeMemoryMiB(t.phase) < 1<<10:
		return int64(p.moreData.Cycles * smallCycleBytes / p.valueBytes)
	}
	return int64(p.moreData.Cycles * cycleBytes / p.valueBytes)
}

// configureMoreDataLoad sets the keys and the length of a trial's load.
func (p *plan) configureMoreDataLoad(l *load.Config, t trial) (err error) {
	if l.MaxOps = p.cycleWrites(t); l.MaxOps > 0 {
		l.For = time.Hour
	}
	// With equal seeds, a trial would find the keys of the previous operation in the caches.
	l.Seed += uint64(slices.Index(allOps(), t.name))<<32 + uint64(slices.Index(moreDataPhases(), t.phase))<<48
	distribution := workload.Uniform
	if strings.HasSuffix(t.phase, zipfian) {
		distribution = workload.Zipfian
	}
	l.Keys, err = workload.ParseKeys(distribution, int64(cmp.Or(p.moreData.HotKeys, t.keys)))
	return err
}

// prepareMoreData resumes a cluster, which is paused between its trials, and brings it into the state of the trial's phase.
func (p *plan) prepareMoreData(ctx context.Context, c *cluster, t trial) error {
	if err := errors.Join(c.forEachServer((*server).Resume), p.writeAndWait(ctx, c, min(t.keys, writesAfterPause))); err != nil {
		return fmt.Errorf("resume the servers: %w", err)
	}
	limited := strings.HasPrefix(t.phase, phaseLimited)
	if c.storedKeys == 0 || limited != c.isLimited {
		fmt.Fprintf(p.log, "  %s loads %d keys and restarts\n", c.name, t.keys)
		if err := p.loadAndRestart(ctx, c, t, limited); err != nil {
			return fmt.Errorf("load %d keys and restart: %w", t.keys, err)
		}
	}
	if limited {
		return nil
	}
	// Each trial has added files. The call fails if a late compaction deletes a file.
	if err := c.retryUntilSuccess(ctx, func(context.Context) error { return c.lockedFiles.Lock(c.dir) }); err != nil {
		return fmt.Errorf("lock the data in memory: %w", err)
	}
	return nil
}

// writeAndWait writes the given number of keys until no write fails, and then waits until the servers are idle.
func (p *plan) writeAndWait(ctx context.Context, c *cluster, keys int) error {
	err := c.retryUntilSuccess(ctx, func(ctx context.Context) error { return p.fillOneByOne(ctx, c, keys) })
	c.takeFirstError() // The failed writes have been retried, so they do not belong to the next trial.
	return errors.Join(err, c.waitUntilIdle(ctx, idleAfterLoad))
}

// loadAndRestart adds the keys that the trial needs, overwrites the hot keys, and restarts all servers.
func (p *plan) loadAndRestart(ctx context.Context, c *cluster, t trial, limited bool) error {
	err := errors.Join(c.lockedFiles.Unlock(), p.fillInBulk(ctx, c, c.storedKeys, t.keys))
	// The overwrites add request markers to Cartwheel's clocks. In etcd they would only add history.
	for i := 0; i < p.moreData.Overwrites && c.storedKeys == 0 && c.isCartwheel && err == nil; i++ {
		err = p.fillInBulk(ctx, c, 0, cmp.Or(p.moreData.HotKeys, t.keys))
	}
	if err == nil {
		err = p.writeAndWait(ctx, c, min(t.keys, etcdSnapshotCount))
	}
	if err != nil {
		return err
	}
	c.storedKeys, c.isLimited = t.keys, limited
	for _, s := range c.servers {
		s.stop(readyTimeout)
	}
	if limited {
		if err := p.prepareCgroups(c); err != nil {
			return err
		}
	}
	for _, s := range c.servers {
		if i := slices.Index(s.args, "--memory"); i >= 0 {
			s.args[i+1] = fmt.Sprint(p.moreData.nodeMemoryMiB(t.phase), "MiB")
		}
		if err := c.startProcess(s); err != nil {
			return err
		}
	}
	// The limit applies only once the servers are ready, because etcd reads all its data several times when it starts.
	err = p.writeAndWait(ctx, c, min(t.keys, etcdSnapshotCount))
	for _, s := range c.servers {
		if limit := fmt.Sprint(p.moreData.LimitMiB << 20); limited && err == nil {
			err = sizebench.SetCgroup(s.cgroup, "memory.swap.max=0", "memory.swappiness=0", "memory.max="+limit, "memory.limit_in_bytes="+limit)
		}
	}
	return err
}

// prepareCgroups gives each stopped server a new cgroup below this process's cgroup. It also evicts the servers' files,
// because their cached pages would not count toward the new cgroups.
func (p *plan) prepareCgroups(c *cluster) (err error) {
	own := memlimit.Cgroups(os.DirFS("/"))
	if len(own) == 0 {
		return errors.New("this system has no memory cgroups")
	}
	for _, s := range c.servers {
		if s.cgroup, err = os.MkdirTemp(own[0], "cartwheel-peers-"); err != nil {
			return fmt.Errorf("create a cgroup: %w", err)
		}
		if !c.isCartwheel {
			s.env = []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", p.moreData.etcdHeapMiB())}
		}
	}
	return sizebench.Evict(c.dir)
}
