package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"cartwheel/internal/cluster/membership"
)

// Run serves until ctx ends (then it returns nil after an orderly stop) or the node cannot
// go on. It closes the node. It is called once.
func (n *Node) Run(ctx context.Context) error {
	if n.used.Swap(true) {
		return errors.New("node: Run or Close was already called")
	}
	// told is the caller's word to stop. The node's own context goes on after it: a node behind a
	// balancer serves on for some seconds, and ends ctx itself.
	told := ctx
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	n.transport.Start()
	var served error
	var serving sync.WaitGroup
	serving.Go(func() {
		defer cancel()
		served = n.serveHTTP()
	})
	serving.Go(func() { // ends at the latest when the node does
		defer cancel()
		select {
		case <-told.Done():
			n.drainer.Drain(ctx)
		case <-ctx.Done():
		}
	})
	serving.Go(func() { n.poll(ctx) }) // not one of n.features.workers: a node may need new certificates to join
	// One after the other, so that a stop never meets a node that is just joining.
	err := n.participate(ctx)
	n.log.Info("node is shutting down")
	stopped := n.stop()
	cancel()
	serving.Wait()
	err = errors.Join(served, err, stopped, n.Close())
	n.logDedup.Flush(time.Now())
	n.log.Info("node stopped", "clean", err == nil)
	return err
}

func (n *Node) serveHTTP() error {
	if err := n.http.Serve(n.listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve HTTP: %w", err)
	}
	return nil
}

// participate finds the ring, becomes part of it, and sees to its own part. It returns nil when ctx ends.
func (n *Node) participate(ctx context.Context) error {
	doc, err := n.former.Run(ctx)
	if err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return nil
		}
		return err
	}
	if err := n.join(ctx, doc); err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return nil
		}
		return err
	}
	n.monitor.RecordEvent(n.self.Name, "start", "started")
	if n.Ready() == nil {
		n.log.Info("ready: the node serves clients", "http", n.self.HTTP)
	}
	if err := n.features.workers.Run(ctx); !errors.Is(err, errLeft) {
		return err
	}
	return nil
}

// housekeep logs the counts of suppressed log lines, and tells the other members if the store has
// entered or left read-only mode.
func (n *Node) housekeep(context.Context) {
	n.logDedup.FlushExpired(time.Now())
	n.gossip.Load().PublishStorage()
}

// runMembershipChanges takes part in membership changes until ctx is canceled. It returns errLeft
// if this node has left the cluster gracefully.
func (n *Node) runMembershipChanges(ctx context.Context) error {
	err := n.changer.Load().Run(ctx)
	// A node retires only after it has handed off all its data. The ring cannot show that, because
	// the node may have been force-removed earlier, or may have missed a ring version.
	if errors.Is(err, membership.ErrRemoved) && n.drainer.IsRetiring() {
		n.log.Info("this node has left the cluster and transferred all its data; you can delete its data directory")
		return errLeft
	}
	return err
}

// stop ends the traffic in the order of the road. Clients' requests get stopWithin to end by
// themselves; those that still wait for replicas then are answered that the node is stopping.
func (n *Node) stop() error {
	err := n.drainHTTP(stopWithin)
	if g := n.gossip.Load(); g != nil {
		if err := g.Leave(time.Second); err != nil {
			n.log.Debug("could not notify the other members of the shutdown", "err", err)
		}
	}
	// Requests that wait for other nodes have had their time. They are answered now that the node
	// is stopping, and the second drainHTTP lets these answers out.
	n.coord.Close()
	n.lists.Stop() // a visitor may wait for a client that reads nothing, until its connection is closed
	return errors.Join(err, n.drainHTTP(time.Second))
}

// drainHTTP takes no new connections and waits, but not for ever, until all requests are
// answered.
func (n *Node) drainHTTP(within time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	if err := n.http.Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("stop HTTP: %w", err)
	}
	return nil
}

// Close releases everything that New took and waits for all that the node began. Run calls
// it; without Run it is the caller's to call. It may be called again, but not while Run runs.
func (n *Node) Close() error {
	n.used.Store(true)
	n.closing.Do(func() { n.closeErr = n.release() })
	return n.closeErr
}

// release gives back what open took, however far that came: first those who ask, then those
// who are asked.
func (n *Node) release() error {
	var errs []error
	if n.http != nil {
		errs = append(errs, n.http.Close())
	}
	if n.listener != nil {
		if err := n.listener.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	if n.coord != nil {
		n.coord.Close()
	}
	if n.lists != nil {
		n.lists.Close()
	}
	// After this no handler runs, so nobody asks for a replica or a member any more.
	if n.http != nil {
		n.http.Wait()
	}
	if n.gate != nil {
		errs = append(errs, n.gate.Close())
	}
	if g := n.gossip.Load(); g != nil {
		errs = append(errs, g.Close())
	}
	if n.transport != nil {
		errs = append(errs, n.transport.Close())
	}
	// No peer can send a request any more. What their last ones began still uses the store.
	if n.endpoints != nil {
		n.endpoints.Wait()
	}
	if n.server != nil {
		n.server.Close()
	}
	if n.local != nil {
		n.local.Close()
	}
	if n.repair.keeper != nil {
		errs = append(errs, n.repair.keeper.Close())
	}
	// If a member's disk was mounted while this node was waiting to join, closing the files would write to that disk. They
	// hold no data, and stay open until the process exits.
	hidden := n.dir != nil && n.former != nil && n.former.Chain().Document() == nil && n.dir.CheckPath() != nil
	if n.store != nil && !hidden {
		errs = append(errs, n.closeStore())
	}
	if n.props != nil && !hidden {
		if err := n.props.Table().Fold(); err != nil { // nothing is lost: the log has it
			n.log.Warn("could not merge the bucket properties log into the properties file; no changes are lost", "err", err)
		}
	}
	if n.inventory != nil && !hidden {
		if err := n.inventory.RecordShutdown(); err != nil {
			n.log.Warn("could not save the checksums of the metadata files; the next start cannot detect an outdated file", "err", err)
		}
	}
	if n.dir != nil {
		errs = append(errs, n.dir.Close())
	}
	if n.tracer != nil {
		n.tracer.Close() // last: all spans have ended, and the disk does not wait for a collector
	}
	return errors.Join(errs...)
}
