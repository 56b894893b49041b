package bench

import (
	"context"
	"fmt"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/availability"
	"cartwheel/internal/tools/bench/load"
)

const (
	// pollInterval is the pause between two requests while waiting for a node's state to change.
	pollInterval = 50 * time.Millisecond
	// propertiesTimeout limits the wait for a target to receive the properties of a new bucket.
	propertiesTimeout = 15 * time.Second
)

// minPreloadClients is the minimum number of clients that preload the keys. With fewer clients,
// preloading over a slow network would take minutes.
const minPreloadClients = 64

// prepareBucket creates the bucket of s, adds it to r.createdBuckets, and waits until every target
// has its properties. It then writes the keys of the availability probes, and preloads the keys of
// the load unless the bucket has a single, write-only configuration.
func (r *Run) prepareBucket(ctx context.Context, s bucketGroup) error {
	r.setPhase("creating the bucket " + s.bucket)
	api, err := client.New(client.Config{Endpoints: r.cfg.Targets, TLS: r.cfg.TLS, Token: r.cfg.Token})
	if err != nil {
		return err
	}
	defer api.Close()
	if err := api.SetProperties(ctx, client.Bucket{Name: s.bucket}, s.props); err != nil {
		return fmt.Errorf("bench: create the bucket %s: %w", s.bucket, err)
	}
	r.createdBuckets = append(r.createdBuckets, s.bucket)
	for _, target := range r.cfg.Targets {
		if err := r.awaitProperties(ctx, target, s); err != nil {
			return err
		}
	}
	if err := r.prepareProbes(ctx, s.bucket); err != nil {
		return err
	}
	if mix := r.plan.workload.Mix(); mix["get"]+mix["update"] == 0 && len(s.configurations) == 1 {
		// A single write-only load needs no existing keys, and no later configuration has to start
		// from the same state.
		return nil
	}
	r.preloaded.Store(0)
	r.withLock(func() { r.progress.Phase, r.progress.Keys = "writing the keys", r.plan.keys.Len() })
	defer r.withLock(func() { r.progress.Keys = 0 })
	fill := r.loadConfig(r.cfg.bucketAccess(r.plan.addresses, s.bucket))
	fill.Clients = max(fill.Clients, minPreloadClients)
	if err := load.Fill(ctx, fill, &r.preloaded); err != nil {
		return fmt.Errorf("bench: write the keys with the default quorum: %w", err)
	}
	return nil
}

// prepareProbes replaces r.probes with a new availability probe for each fault, and writes the keys
// of the probes into bucket.
func (r *Run) prepareProbes(ctx context.Context, bucket string) error {
	r.probes = nil
	for i := range r.cfg.During {
		p := availability.New(fmt.Sprintf("fault%d", i+1), faultLength(r.cfg.For, len(r.cfg.During)))
		if err := p.Prepare(ctx, r.cfg.bucketAccess(r.plan.addresses, bucket)); err != nil {
			return fmt.Errorf("bench: write the keys for the availability probes: %w", err)
		}
		r.probes = append(r.probes, p)
	}
	return nil
}

// awaitProperties waits until the target has the properties of the bucket of s. It fails after
// propertiesTimeout.
func (r *Run) awaitProperties(ctx context.Context, target string, s bucketGroup) error {
	c, err := r.cfg.newNodeClient(target)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, propertiesTimeout)
	defer cancel()
	for {
		have, err := c.Properties(ctx, client.Bucket{Name: s.bucket})
		for name, want := range s.props {
			if err == nil && fmt.Sprint(have[name]) != fmt.Sprint(want) {
				err = fmt.Errorf("its property %s is %v instead of %v", name, have[name], want)
			}
		}
		if err == nil {
			return nil
		}
		if timeutil.Sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("bench: %s has not received the properties of the bucket %s: %w", target, s.bucket, err)
		}
	}
}
