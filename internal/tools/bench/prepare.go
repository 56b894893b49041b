package bench

import (
	"context"
	"errors"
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

// prepareGroup prepares a bucket for each selected kind of write. The probes for stale reads use the bucket of s itself, which has no
// siblings, but they do not need the keys of the load.
func (r *Run) prepareGroup(ctx context.Context, s bucketGroup) error {
	if r.measuresV1() || r.measuresOnlyV1() {
		if err := r.prepareBucket(ctx, s.forV1()); err != nil {
			return err
		}
	}

	switch {
	case !r.measuresOnlyV1():
		return r.prepareBucket(ctx, s)
	case r.cfg.Staleness:
		return r.createEmptyBucket(ctx, s)
	}
	return nil
}

// createEmptyBucket creates the bucket of s. A load on a data type uses a second bucket with the same name in a typed
// bucket type, because the probes for stale reads write plain objects.
func (r *Run) createEmptyBucket(ctx context.Context, s bucketGroup) error {
	r.setPhase("creating the bucket " + s.bucket)
	api, err := r.cfg.newClient(client.Config{Endpoints: r.cfg.Targets, TLS: r.cfg.TLS, Token: r.cfg.Token})
	if err != nil {
		return err
	}
	defer api.Close()
	if s.load.step == stepLinearizable {
		err = r.createConsistentBucket(ctx, api, s)
	} else {
		err = r.createBucket(ctx, api, client.Bucket{Name: s.bucket}, s.props)
	}
	if err != nil {
		return err
	}
	if s.load.workload.DataType() != "" {
		return r.createTypedBucket(ctx, api, s)
	}
	return nil
}

// prepareBucket creates the bucket of s, and preloads the keys of the load if that is necessary.
func (r *Run) prepareBucket(ctx context.Context, s bucketGroup) error {
	if err := r.createEmptyBucket(ctx, s); err != nil {
		return err
	}
	if s.load.workload.Mix()["put"] == 1 && len(s.configurations) == 1 && len(r.plan.loads) == 1 && r.cfg.Count == 1 {
		// A single load of puts needs no existing keys, and no other measurement has to start from
		// the same state.
		return nil
	}
	r.preloaded.Store(0)
	r.withLock(func() { r.progress.Phase, r.progress.Keys = "writing the keys", s.load.keys.Len() })
	defer r.withLock(func() { r.progress.Keys = 0 })
	access, err := r.routedAccess(ctx, s.load.step.applyTo(r.cfg.bucketAccess(r.plan.addresses, s.bucket)), s.n)
	if err != nil {
		return err
	}
	quorum := "the default quorum"
	if r.lacksNodes && s.load.step != stepLinearizable { // A quorum that cannot be met must not prevent the measurement.
		quorum = "w=1"
		access.PutQuery = quorum
	}
	fill := r.loadConfig(s.load, access)
	if !s.load.sizes.ExceedsDefaultLimit() {
		fill.Clients = max(fill.Clients, minPreloadClients)
	}
	if err := load.Fill(ctx, fill, &r.preloaded); err != nil {
		return fmt.Errorf("bench: write the keys with %s: %w", quorum, err)
	}
	return nil
}

// createBucket sets the properties of a bucket, adds the bucket to r.createdBuckets, and waits until
// every target has the properties.
func (r *Run) createBucket(ctx context.Context, api *client.Client, bucket client.Bucket, props map[string]any) error {
	if err := api.SetProperties(ctx, bucket, props); err != nil {
		return fmt.Errorf("bench: create the bucket %s: %w", bucket, err)
	}
	r.createdBuckets = append(r.createdBuckets, bucket)
	return r.awaitProperties(ctx, bucket, props)
}

// prepareProbes returns an availability probe for each fault of the current measurement, and writes
// the keys of the probes into the bucket of the load.
func (r *Run) prepareProbes(ctx context.Context, l loadPlan, access load.Access) (probes []*availability.Probe, err error) {
	r.setPhase("writing the keys for the probes")
	for i := range r.cfg.During {
		p := availability.New(availability.Config{
			Prefix:   fmt.Sprintf("fault%d-%d", i+1, r.Progress().Cell),
			Length:   faultLength(r.cfg.For, len(r.cfg.During)),
			Rate:     r.cfg.Rate,
			Workload: l.workload,
			Majority: r.faults.planned[i].majority,
		})
		if err := p.Prepare(ctx, access); err != nil {
			return nil, fmt.Errorf("bench: write the keys for the availability probes: %w", err)
		}
		probes = append(probes, p)
	}
	return probes, nil
}

// awaitProperties waits until the bucket has the given properties on every node that receives the load.
func (r *Run) awaitProperties(ctx context.Context, bucket client.Bucket, props map[string]any) error {
	for _, n := range r.cfg.targetNodes() {
		if err := r.awaitPropertiesAt(ctx, n, bucket, props); err != nil {
			return err
		}
	}
	r.excludeFailingMembers(func(n node) error { return r.awaitPropertiesAt(ctx, n, bucket, props) })
	return ctx.Err()
}

// awaitPropertiesAt is like awaitProperties for one node. It fails after propertiesTimeout, or at once if a
// member that is not a target is unreachable.
func (r *Run) awaitPropertiesAt(ctx context.Context, n node, bucket client.Bucket, props map[string]any) error {
	c, closeClient, err := r.cfg.newNodeClient(n)
	if err != nil {
		return err
	}
	defer closeClient()
	ctx, cancel := context.WithTimeout(ctx, propertiesTimeout)
	defer cancel()
	for {
		have, err := c.Properties(ctx, bucket)
		for name, want := range props {
			if err == nil && fmt.Sprint(have[name]) != fmt.Sprint(want) {
				err = fmt.Errorf("its property %s is %v instead of %v", name, have[name], want)
			}
		}
		if err == nil {
			return nil
		}
		if n.member != nil && errors.Is(err, client.ErrUnreachable) || timeutil.Sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("bench: %s has not received the properties of the bucket %s: %w", n.URL, bucket, err)
		}
	}
}
