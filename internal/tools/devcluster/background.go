package devcluster

import (
	"context"

	"cartwheel/internal/tools/chaos/control"
)

// Background is a cluster that runs until Stop is called.
type Background struct {
	ControlURL string
	Nodes      []control.Node

	cancel context.CancelFunc
	result chan error
}

// StartCluster calls [Run] in the background and returns when the cluster is ready. It replaces cfg.Ready. The context
// limits only the start, so that a caller who is interrupted later can still clean up through the cluster.
func StartCluster(ctx context.Context, cfg Config) (*Background, error) {
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	b := &Background{cancel: cancel, result: make(chan error, 1)}
	ready := make(chan struct{})
	cfg.Ready = func(controlURL string, state control.State) {
		b.ControlURL, b.Nodes = controlURL, state.Nodes
		close(ready)
	}
	go func() { b.result <- Run(running, cfg) }() // Stop or the select below waits for it
	select {
	case <-ready:
		return b, nil
	case err := <-b.result:
		cancel()
		return nil, err
	case <-ctx.Done():
		_ = b.Stop() // its error only repeats that the start was interrupted
		return nil, context.Cause(ctx)
	}
}

// Stop stops all nodes, removes their temporary data, and returns the error of [Run]. Call it once.
func (b *Background) Stop() error {
	b.cancel()
	return <-b.result
}
