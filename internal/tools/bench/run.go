package bench

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/availability"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// Run is one run. Make it with New; Do may be called once.
type Run struct {
	cfg    Config
	plan   plan
	bucket string // beginning of the buckets' names
	meter  *meter
	faults *faults               // nil without a chaos control
	probes []*availability.Probe // one for each fault, for the current bucket

	made   []string     // buckets
	filled atomic.Int64 // keys written, of the bucket that is being prepared

	mu      sync.Mutex
	now     Progress
	running *load.Run // of the cell under way; nil: none
	began   time.Time // of the cell under way; zero: none is
}

// Progress is how far a run has come.
type Progress struct {
	Phase       string // in words
	Cell, Cells int    // from 1; 0 before the first
	Name        string // of the cell
	// Of the cell under way: successful operations and failed ones so far, and of the last
	// interval the rate and the latencies.
	Ops, Errors int64
	Rate        float64 // per second
	P50, P99    time.Duration
	Fault       string // in force; empty: none
	Filled      int64  // keys written before the first cell, of Keys
	Keys        int64  // 0: none are being written
	Share       float64
	Left        time.Duration // about, for the cells; 0 before their number is known
}

// New prepares a run; nothing is sent yet.
func New(cfg Config) (*Run, error) {
	cfg = cfg.WithDefaults()
	p, err := cfg.plan()
	if err != nil {
		return nil, err
	}
	var random [4]byte
	_, _ = rand.Read(random[:]) // never fails
	return &Run{cfg: cfg, plan: p, bucket: cfg.Prefix + "-" + hex.EncodeToString(random[:]), now: Progress{Phase: "reading the cluster status"}}, nil
}

// Progress may be called at any time.
func (r *Run) Progress() Progress {
	r.mu.Lock()
	p, l := r.now, r.running
	each := r.cellTime()
	done, whole := time.Duration(p.Cell)*each, time.Duration(p.Cells)*each
	if !r.began.IsZero() {
		done -= max(each-time.Since(r.began), 0) // what a cell takes besides was not foreseen
	}
	r.mu.Unlock()
	if p.Keys > 0 {
		p.Filled = r.filled.Load()
	}
	if whole > 0 {
		p.Share, p.Left = float64(done)/float64(whole), whole-done
	}
	if l != nil {
		s := l.Snapshot()
		p.Phase, p.Ops, p.Errors, p.Rate = s.Phase, s.Ops, s.Errors, s.Rate
		p.P50, p.P99 = micros(s.P50), micros(s.P99)
	}
	return p
}

// Buckets returns the names of the buckets that Do has made. Call it after Do.
func (r *Run) Buckets() []string { return r.made }

func micros(v float64) time.Duration { return time.Duration(v * float64(time.Microsecond)) }

func (r *Run) set(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *Run) phase(words string) { r.set(func() { r.now.Phase = words }) }

// Do runs to the end and blocks until then. After an error, and when ctx has ended, the result has the
// cells that were complete before; it is nil if there is none.
func (r *Run) Do(ctx context.Context) (*result.Run, error) {
	began := time.Now()
	found, err := r.cfg.surveyOnceSettled(ctx)
	if err != nil {
		return nil, err
	}
	all, err := r.cfg.series(r.plan.matrix, r.bucket, found.cluster)
	if err != nil {
		return nil, err
	}
	r.set(func() { r.now.Cells = countCells(all) })
	r.meter = r.cfg.newMeter(found.watched)
	defer r.meter.close()
	if r.cfg.Chaos != "" {
		if r.faults, err = newFaults(ctx, r.cfg.Chaos, r.cfg.During); err != nil {
			return nil, err
		}
		defer r.faults.close()
		r.faults.awaitRecovery = func(ctx context.Context) { r.awaitNodes(ctx, serving) }
		r.faults.describe(&found.cluster)
	}
	found.cluster.Local = r.cfg.Local
	out := r.describe(found, all)
	out.Began = began
	err = r.measure(ctx, all, out)
	out.Seconds = time.Since(began).Seconds()
	if len(out.Cells) == 0 && err != nil {
		if problem := out.Cluster.Problem; problem != "" && ctx.Err() == nil {
			err = fmt.Errorf("%w; the cluster was already degraded before the run: %s", err, problem)
		}
		return nil, err
	}
	return out, err
}

// cellTime is what one cell is to take.
func (r *Run) cellTime() time.Duration {
	d := r.cfg.WarmUp + r.cfg.For
	if r.cfg.Staleness {
		d += r.cfg.StalenessFor
	}
	return d
}

// describe returns a result that has everything but cells.
func (r *Run) describe(found *survey, all []series) *result.Run {
	var buckets []string
	var ns []int
	for _, s := range all {
		buckets, ns = append(buckets, s.bucket), append(ns, s.n)
	}
	props := maps.Clone(all[0].props)
	if len(ns) > 1 {
		props["n_val"] = ns
	}
	return &result.Run{
		Schema: result.Schema, Command: r.cfg.Command,
		Software: result.Software{Version: r.cfg.Version, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH},
		Machine:  Machine(),
		Cluster:  found.cluster,
		Load: result.Load{
			Workload: r.plan.workload.String(), Mix: r.plan.workload.Mix(), Bucket: strings.Join(buckets, ","), Properties: props,
			Keys: int(r.plan.keys.Len()), Distribution: r.plan.keys.String(), ValueMin: r.plan.sizes.Min, ValueMax: r.plan.sizes.Max,
			Clients: r.cfg.Clients, Rate: r.cfg.Rate, WarmUp: r.cfg.WarmUp.Seconds(), For: r.cfg.For.Seconds(), Seed: r.cfg.Seed,
		},
		Cells: []result.Cell{},
	}
}

// measure measures all cells.
func (r *Run) measure(ctx context.Context, all []series, out *result.Run) error {
	for _, s := range all {
		if err := r.prepare(ctx, s); err != nil {
			return err
		}
		for i, l := range s.cells {
			if i > 0 && len(r.cfg.During) > 0 {
				r.awaitRepair(ctx)
			}
			r.set(func() { r.now.Cell, r.now.Name, r.began = r.now.Cell+1, Name(l), time.Now() })
			cell, err := r.cell(ctx, s.bucket, out.Cluster.Members, l)
			r.set(func() { r.began = time.Time{} })
			if err != nil {
				return fmt.Errorf("measure %s: %w", Name(l), err)
			}
			out.Cells = append(out.Cells, cell)
		}
	}
	return nil
}

// Barren returns an error that names the cells in which no operation succeeded, with what went
// wrong; nil if there is none.
func Barren(run *result.Run) error {
	var errs []error
	for _, c := range run.Cells {
		if len(c.Ops) == 0 || c.Ops[0].Count == 0 {
			errs = append(errs, fmt.Errorf("no operation was sent for %s", c.Name))
			continue
		}
		if failed := c.Ops[0].Failed() - c.Ops[0].Errors["unsent"]; failed >= c.Ops[0].Count { // unsent ones are not in Count
			causes := strings.Join(result.Causes(c.Ops[0].Errors), ", ")
			errs = append(errs, fmt.Errorf("no operation succeeded for %s; errors: %s", c.Name, causes))
		}
	}
	return errors.Join(errs...)
}
