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

// Times of the preparation.
const (
	preparePause = 50 * time.Millisecond
	knownWithin  = 15 * time.Second
)

// fillClients is the least number of clients that write the keys. With fewer, a slow network would make this take minutes.
const fillClients = 64

// prepare makes the bucket, waits until every target knows it, and writes the keys.
func (r *Run) prepare(ctx context.Context, s series) error {
	r.phase("creating the bucket " + s.bucket)
	all, err := client.New(client.Config{Endpoints: r.cfg.Targets, TLS: r.cfg.TLS, Token: r.cfg.Token})
	if err != nil {
		return err
	}
	defer all.Close()
	if err := all.SetProperties(ctx, client.Bucket{Name: s.bucket}, s.props); err != nil {
		return fmt.Errorf("bench: create the bucket %s: %w", s.bucket, err)
	}
	r.made = append(r.made, s.bucket)
	for _, target := range r.cfg.Targets {
		if err := r.awaitKnown(ctx, target, s); err != nil {
			return err
		}
	}
	if err := r.prepareProbes(ctx, s.bucket); err != nil {
		return err
	}
	if mix := r.plan.workload.Mix(); mix["get"]+mix["update"] == 0 && len(s.cells) == 1 {
		return nil // the only load writes what is missing
	}
	r.filled.Store(0)
	r.set(func() { r.now.Phase, r.now.Keys = "writing the keys", r.plan.keys.Len() })
	defer r.set(func() { r.now.Keys = 0 })
	fill := r.load(r.cfg.access(r.plan.addresses, s.bucket))
	fill.Clients = max(fill.Clients, fillClients)
	if err := load.Fill(ctx, fill, &r.filled); err != nil {
		return fmt.Errorf("bench: write the keys with the default quorum: %w", err)
	}
	return nil
}

// prepareProbes writes the keys with which the availability during each fault is measured.
func (r *Run) prepareProbes(ctx context.Context, bucket string) error {
	r.probes = nil
	for i := range r.cfg.During {
		p := availability.New(fmt.Sprintf("fault%d", i+1), faultLength(r.cfg.For, len(r.cfg.During)))
		if err := p.Prepare(ctx, r.cfg.access(r.plan.addresses, bucket)); err != nil {
			return fmt.Errorf("bench: write the keys for the availability probes: %w", err)
		}
		r.probes = append(r.probes, p)
	}
	return nil
}

// awaitKnown waits until a target has the properties of the bucket.
func (r *Run) awaitKnown(ctx context.Context, target string, s series) error {
	c, err := r.cfg.clientOf(target)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, knownWithin)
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
		if timeutil.Sleep(ctx, preparePause) != nil {
			return fmt.Errorf("bench: %s has not received the properties of the bucket %s: %w", target, s.bucket, err)
		}
	}
}
