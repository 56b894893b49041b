package check

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// Config configures a run. A zero field selects the default that its comment gives.
type Config struct {
	Endpoints []string      // URLs of the nodes (default client.DefaultEndpoint)
	TLS       *tls.Config   // for HTTPS (default: the system's CAs)
	Token     string        // optional admin token, because the run creates buckets
	For       time.Duration // duration of the load phase (default 60 s)
	Settle    time.Duration // maximum wait for convergence after the load (default 60 s)
	Timeout   time.Duration // timeout of one operation (default 2 s)
	Clients   int           // concurrent clients (default 32)
	Rate      float64       // operations per second and client (default 50)
	Keys      int           // active keys per workload (default 16)
	HotKeys   int           // active keys that get half of the operations (default 4)
	Seed      uint64        // seed for all random choices; 0 is an ordinary seed
	Workloads []string      // names of the workloads (default: [Workloads])
	Prefix    string        // prefix of the bucket names (default "check")
	History   string        // history file (default: a temporary file, removed after a clean run)
	// Weak makes some writes use w=1. Such a write may be lost together with the only disk that
	// stores it.
	Weak bool
	// Chaos is the URL of the controller of a "cartwheel dev --chaos" cluster. If it is set, the
	// run injects faults during the load phase.
	Chaos string
	// Wipe adds faults that delete all objects of one node at a time.
	Wipe bool
	// N, R and W become properties of all buckets that are not linearizable. Any of them adds the
	// workload quorums. The default of N is the cluster's N. R and W are a number, "one", "all" or
	// the default "quorum".
	N    int
	R, W string
}

// These are the upper limits of the fields of Config.
const (
	MaxClients = 1024
	MaxRate    = 10_000
	MaxKeys    = 1_000_000
)

// WithDefaults returns a copy of c in which the zero fields have their defaults.
func (c Config) WithDefaults() Config {
	if len(c.Endpoints) == 0 {
		c.Endpoints = []string{client.DefaultEndpoint}
	}
	c.For = cmp.Or(c.For, time.Minute)
	c.Settle = cmp.Or(c.Settle, time.Minute)
	c.Timeout = cmp.Or(c.Timeout, 2*time.Second)
	c.Clients = cmp.Or(c.Clients, 32)
	c.Keys = cmp.Or(c.Keys, 16)
	c.HotKeys = cmp.Or(c.HotKeys, 4)
	c.Rate = cmp.Or(c.Rate, 50)
	if len(c.Workloads) == 0 {
		c.Workloads = Workloads()
	}
	if c.checksQuorums() && !slices.Contains(c.Workloads, quorumsWorkload) {
		c.Workloads = append(slices.Clone(c.Workloads), quorumsWorkload)
	}
	c.Prefix = cmp.Or(c.Prefix, "check")
	return c
}

// Validate returns all errors in the configuration, joined. Call WithDefaults first.
func (c Config) Validate() error {
	errs := []error{c.validateQuorums()}
	for name, d := range map[string]time.Duration{"--for": c.For, "--settle": c.Settle, "--timeout": c.Timeout} {
		if d < time.Millisecond || d > 7*24*time.Hour {
			errs = append(errs, fmt.Errorf("check: %s %v is not between 1ms and 7 days", name, d))
		}
	}
	if c.Clients < 1 || c.Clients > MaxClients {
		errs = append(errs, fmt.Errorf("check: --clients %d is not between 1 and %d", c.Clients, MaxClients))
	}
	if c.Keys < 1 || c.Keys > MaxKeys || c.HotKeys < 1 {
		errs = append(errs, fmt.Errorf("check: --keys %d and --hot-keys %d must be between 1 and %d", c.Keys, c.HotKeys, MaxKeys))
	}
	if !(c.Rate > 0 && c.Rate <= MaxRate) {
		errs = append(errs, fmt.Errorf("check: --rate %v must be greater than 0 and at most %d", c.Rate, MaxRate))
	}
	if c.Prefix == "" {
		errs = append(errs, errors.New("check: --bucket-prefix must not be empty"))
	}
	for i, name := range c.Workloads {
		switch w := findWorkload(name); {
		case w == nil:
			errs = append(errs, fmt.Errorf("check: unknown workload %q; the workloads are %s", name,
				strings.Join(slices.Concat(Workloads(), TypedWorkloads(), LinearizableWorkloads(), []string{feedWorkload, quorumsWorkload}), ", ")))
		case w.isTyped() && c.For+c.Settle > maxTypedRun:
			errs = append(errs, fmt.Errorf("check: --for and --settle must add up to at most %v for the workload %s, "+
				"because a key remembers a request id for only a day", maxTypedRun, name))
		}
		if slices.Contains(c.Workloads[:i], name) {
			errs = append(errs, fmt.Errorf("check: the workload %q is listed twice", name))
		}
	}
	return errors.Join(errs...)
}

// Run is one run of the checker. Create it with New, and call Execute once.
type Run struct {
	cfg       Config
	info      Info
	startedAt time.Time
	endpoints []*endpoint
	clients   []*client.Client // parallel to endpoints
	inZone    []int            // the indices of the endpoints in Info.Zone, or nil
	// retrying has all endpoints, and writes the linearizable keys. Only the Go client's own retries
	// tell a node which attempt of a write it receives.
	retrying *client.Client
	loads    []*loadState
	history  *recorder
	mirror   *mirror  // nil without the workload feed
	unknown  []update // the updates whose outcome was unknown at the end of the load phase
	// openTrialStore returns a new client of one endpoint, which passes its warnings to warn.
	openTrialStore func(url string, warn func(string)) (trialStore, error)

	mu             sync.Mutex
	progress       Progress
	phaseStartedAt time.Time // the start of the quiet phase or of the load
}

// Progress is a snapshot of a run's state, for display.
type Progress struct {
	Phase string // human-readable name of the current phase
	Counts
	Elapsed, For time.Duration
	// KeysDone is the number of keys whose final reads are complete, out of Keys. Both are 0 until
	// the final reads start.
	KeysDone, Keys int
	Fault          string // the active fault, if any
}

// New validates cfg and returns a run. It sends no requests.
func New(cfg Config) (*Run, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	var random [4]byte
	_, _ = rand.Read(random[:]) // never fails
	r := &Run{cfg: cfg, progress: Progress{Phase: "starting", For: cfg.For}}
	r.info = Info{
		Seed: cfg.Seed, Suffix: hex.EncodeToString(random[:]), For: cfg.For.Seconds(), Clients: cfg.Clients, Rate: cfg.Rate,
		Endpoints: cfg.Endpoints, Workloads: cfg.Workloads, Weak: cfg.Weak,
	}
	for _, name := range cfg.Workloads {
		w := findWorkload(name)
		bucket := cfg.Prefix + "-" + r.info.Suffix + "-" + name
		r.info.Buckets = append(r.info.Buckets, bucket)
		r.loads = append(r.loads, &loadState{
			workload: w, bucket: client.Bucket{Type: w.bucketType(), Name: bucket}, keys: newKeyPool(cfg, w), quorums: cfg.quorumProperties(w),
		})
	}
	r.openTrialStore = func(url string, warn func(string)) (trialStore, error) { return cfg.newClient(url, warn) }
	for _, url := range cfg.Endpoints {
		c, err := cfg.newClient(url, ignoreWarning)
		if err != nil {
			r.closeClients()
			return nil, err
		}
		r.clients = append(r.clients, c)

		// On Riak's paths, every bucket type accepts the same options, and a read of siblings is always one request.
		r.endpoints = append(r.endpoints, &endpoint{store: c.RiakAPI(), typed: c, name: url})
	}
	var err error
	r.retrying, err = client.New(client.Config{
		Endpoints: cfg.Endpoints, TLS: cfg.TLS, Token: cfg.Token, Retries: linearizableRetries, Timeout: cfg.Timeout, OnWarning: ignoreWarning,
	})
	if err != nil {
		r.closeClients()
		return nil, err
	}
	return r, nil
}

// ignoreWarning discards a node's warning. A check provokes warnings on purpose, and judges the results themselves.
func ignoreWarning(string) {}

// newClient returns a client that has one endpoint and does not retry, so that the history can
// attribute every response to a node.
func (c Config) newClient(url string, warn func(string)) (*client.Client, error) {
	return client.New(client.Config{Endpoints: []string{url}, TLS: c.TLS, Token: c.Token, Retries: -1, Timeout: c.Timeout, OnWarning: warn})
}

// Buckets returns the buckets that the run creates.
func (r *Run) Buckets() (buckets []client.Bucket) {
	for _, l := range r.loads {
		buckets = append(buckets, l.bucket)
	}
	return buckets
}

func (r *Run) closeClients() {
	for _, c := range r.clients {
		c.Close()
	}
	if r.retrying != nil {
		r.retrying.Close()
	}
}

// elapsedMicros returns the microseconds since the start of the run.
func (r *Run) elapsedMicros() int64 { return time.Since(r.startedAt).Microseconds() }

// opInterval returns the time between two operations of one client.
func (r *Run) opInterval() time.Duration { return time.Duration(float64(time.Second) / r.cfg.Rate) }

// Progress returns the run's current progress. It is safe for concurrent use at any time.
func (r *Run) Progress() Progress {
	r.mu.Lock()
	p, history := r.progress, r.history
	if !r.phaseStartedAt.IsZero() {
		p.Elapsed = time.Since(r.phaseStartedAt)
	}
	r.mu.Unlock()
	if history != nil {
		p.Counts = history.currentCounts()
	}
	return p
}

func (r *Run) updateProgress(change func(*Progress)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.progress)
}

// startPhase shows a phase of the given length in the progress, and returns the time of its end.
func (r *Run) startPhase(name string, length time.Duration) (until time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.progress.Phase = name
	r.progress.For = length
	r.phaseStartedAt = time.Now()
	return r.phaseStartedAt.Add(length)
}

// Execute creates the buckets, runs the load and the final reads, and verifies the history. It
// returns the report and the path of the history file. The path is empty if the file was temporary
// and has been removed after a clean run. Violations are part of the report, and an error means
// that the run could not be completed. The buckets remain in the cluster; see [Run.Buckets].
func (r *Run) Execute(ctx context.Context) (report *Report, path string, err error) {
	defer r.closeClients()
	if err := r.rejectIneffectiveN(ctx); err != nil {
		return nil, "", err
	}
	if err := r.createBuckets(ctx); err != nil {
		return nil, "", err
	}
	if err := r.chooseZone(ctx); err != nil {
		return nil, "", err
	}
	if err := r.learnQuorums(ctx); err != nil {
		return nil, "", errors.Join(err, r.resetBuckets(ctx))
	}
	return r.recordAndVerify(ctx)
}

// recordAndVerify records a history and verifies it. The buckets must already exist. A temporary
// history file is removed if there are no violations.
func (r *Run) recordAndVerify(ctx context.Context) (report *Report, path string, err error) {
	history, err := newRecorder(r.cfg.History)
	if err != nil {
		return nil, "", err
	}
	path = history.path
	r.mu.Lock()
	r.startedAt, r.history = time.Now(), history
	r.mu.Unlock()
	r.info.StartedAt = r.startedAt
	err = errors.Join(r.recordHistory(ctx), history.close())
	if err == nil {
		history.index = nil // free the memory, because Verify builds its own index
		r.updateProgress(func(p *Progress) { p.Phase = "checking the history" })
		report, err = Verify(ReadHistory(path))
	}
	if r.cfg.History == "" && err == nil && report.Clean {
		return report, "", os.Remove(path)
	}
	return report, path, err
}

// recordHistory runs the load phase and the final reads, and writes the first and last lines of the
// history.
func (r *Run) recordHistory(ctx context.Context) error {
	r.history.add(&Op{Type: typeRun, Run: &r.info})
	if err := r.runQuietPhase(ctx); err != nil {
		return err
	}
	stopMirror := r.startMirror(ctx)
	defer stopMirror()
	if err := r.runLoad(ctx); err != nil {
		return err
	}
	if err := r.readFinalState(ctx); err != nil {
		return err
	}
	stopMirror()
	r.recordMirrorEnd()
	r.history.add(&Op{Type: typeEnd, Start: r.elapsedMicros(), End: r.elapsedMicros()})
	return nil
}

// runLoad runs the clients, and the fault injector if Config.Chaos is set, for the configured
// duration. It stops early if a fault cannot be injected. It also stops if the history cannot be
// written, but leaves that error to history.close. All faults are undone when it returns, even
// after an error.
func (r *Run) runLoad(ctx context.Context) error {
	until := r.startPhase("running", r.cfg.For)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	workers := make([]*worker, r.cfg.Clients)
	for n := range workers {
		workers[n] = newWorker(r, n)
		defer workers[n].closeTrials()
		if err := workers[n].connectTrials(); err != nil {
			return err
		}
	}
	var wg sync.WaitGroup
	var chaosErr error
	if r.cfg.Chaos != "" {
		c, err := newFaultInjector(ctx, r)
		if err != nil {
			return err
		}
		wg.Go(func() {
			if chaosErr = c.injectUntil(ctx, until); chaosErr != nil {
				cancel() // without its faults, the run would test less than it claims
			}
		})
	}
	for _, w := range workers {
		wg.Go(func() {
			w.runUntil(ctx, until)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.unknown = append(r.unknown, w.unknown...)
		})
	}
	done := make(chan struct{})
	go func() { // exits when the workers have finished
		wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-r.history.failed:
		cancel()
		<-done
		return nil // history.close returns the error
	}
	if chaosErr != nil {
		return chaosErr
	}
	return ctx.Err()
}

// pollInterval is the pause between polls of an endpoint. propertiesTimeout limits the wait for the
// bucket properties to reach an endpoint.
const (
	pollInterval      = 100 * time.Millisecond
	propertiesTimeout = 15 * time.Second
)

// createBuckets sets the properties of the run's buckets, and waits up to propertiesTimeout for
// each endpoint to have them.
func (r *Run) createBuckets(ctx context.Context) error {
	r.updateProgress(func(p *Progress) { p.Phase = "creating buckets" })
	all, err := client.New(client.Config{Endpoints: r.cfg.Endpoints, TLS: r.cfg.TLS, Token: r.cfg.Token, OnWarning: ignoreWarning})
	if err != nil {
		return err
	}
	defer all.Close()
	for _, l := range r.loads {
		if err := r.retryWhileOverloaded(ctx, func() error { return l.createBucket(ctx, all) }); err != nil {
			return err
		}
		if l.quorums == nil {
			continue
		}
		if err := r.retryWhileOverloaded(ctx, func() error { return all.SetProperties(ctx, l.bucket, l.quorums) }); err != nil {
			return fmt.Errorf("check: set the quorums of the bucket %s: %w", l.bucket, err)
		}
	}
	for i, c := range r.clients {
		for deadline := time.Now().Add(propertiesTimeout); ; {
			err := r.checkProperties(ctx, c)
			if err == nil {
				break
			}
			if client.Denied(err) || time.Now().After(deadline) || timeutil.Sleep(ctx, pollInterval) != nil {
				return fmt.Errorf("check: the properties of the test buckets have not reached %s: %w", r.endpoints[i].name, err)
			}
		}
	}
	return nil
}

// createBucket sets the properties of the workload's bucket. A typed bucket needs no properties of
// its own, but its built-in bucket type may have to be created.
func (l *loadState) createBucket(ctx context.Context, c *client.Client) error {
	if l.bucket.Type == "" {
		return c.SetProperties(ctx, l.bucket, l.bucketProperties())
	}
	// If the type cannot be read, the attempt to create it reports the cause.
	if have, err := c.TypeProperties(ctx, l.bucket.Type); err == nil && l.compareProperties(have, l.bucketProperties()) == nil {
		return nil
	}
	if err := c.SetTypeProperties(ctx, l.bucket.Type, l.bucketProperties()); err != nil {
		return fmt.Errorf("check: create the bucket type %s for the workload %s: %w", l.bucket.Type, l.name, err)
	}
	return nil
}

// checkProperties returns an error unless the endpoint has the expected properties for all buckets
// of the run.
func (r *Run) checkProperties(ctx context.Context, c *client.Client) error {
	for _, l := range r.loads {
		var have map[string]any
		err := r.retryWhileOverloaded(ctx, func() (err error) {
			have, err = c.Properties(ctx, l.bucket)
			return err
		})
		if err != nil {
			return err
		}
		if err := l.compareProperties(have, l.bucketProperties()); err != nil {
			return err
		}
		if err := l.compareProperties(have, l.quorums); err != nil {
			return err
		}
	}
	return nil
}

// compareProperties returns an error unless have includes the wanted properties.
func (l *loadState) compareProperties(have, wanted map[string]any) error {
	for name, want := range wanted {
		if have[name] != want {
			return fmt.Errorf("bucket %s still has %s=%v instead of %v", l.bucket, name, have[name], want)
		}
	}
	return nil
}

// isReady reports whether the endpoint's /readyz route succeeds.
func isReady(ctx context.Context, c *client.Client) bool {
	// Only the status matters. The body is not JSON, so a decoding error counts as success.
	err := c.GetJSON(ctx, "/readyz", nil, new(any))
	var status *client.StatusError
	var busy *client.QuorumError
	return !errors.As(err, &status) && !errors.As(err, &busy) && !errors.Is(err, client.ErrUnreachable) && ctx.Err() == nil
}
