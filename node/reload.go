package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"cartwheel/internal/base/logdedup"
)

// pollFiles is how often a node reads its certificates and tokens again. It compares their content: a watch on a file
// misses the links that Kubernetes swaps.
const pollFiles = 10 * time.Second

// reloads is what a node keeps between two reloads.
type reloads struct {
	mu       sync.Mutex // held during a reload; guards cfg
	cfg      Config     // the last settings that were taken
	settings logdedup.LastError
}

// Reload applies those settings of cfg that can change while the node runs, and reads the files of certificates and tokens
// again. What is wrong stays as it was. The node logs the error and shows it in its status, so the caller need not.
func (n *Node) Reload(cfg Config) error {
	n.reloads.mu.Lock()
	defer n.reloads.mu.Unlock()
	next, err := n.reloads.cfg.reloaded(cfg.WithDefaults())
	if err == nil {
		n.reloads.cfg = next
	}
	n.noteSettings(err)
	return errors.Join(err, n.apply(n.reloads.cfg))
}

// ReloadFailed stands for Reload when the settings could not be read. The node still reads its other files.
func (n *Node) ReloadFailed(cause error) {
	n.noteSettings(cause)
	n.reloadFiles()
}

func (n *Node) noteSettings(err error) {
	if n.reloads.settings.Record(err) {
		n.log.Error("rejected the new settings; the node keeps using the previous ones", "err", err)
	}
}

// reloaded returns c with those settings of given that can change while a node runs.
func (c Config) reloaded(given Config) (Config, error) {
	if given.Certs != c.Certs || given.PeerNames != c.PeerNames || given.AuditLog != c.AuditLog {
		return c, errors.New("changing audit-log, certs or peer-names requires a restart")
	}
	if given.HTTPCert != c.HTTPCert || given.HTTPKey != c.HTTPKey {
		return c, errors.New("changing http-cert or http-key requires a restart")
	}
	c.TLS, c.Insecure = given.TLS, given.Insecure
	c = c.withAccessOf(given)
	return c, c.Validate() // with the addresses that the node really listens on
}

// apply brings the parts in line with cfg and with their files. Each part logs its own error, once.
func (n *Node) apply(cfg Config) error {
	return errors.Join(
		n.tls.Reload(cfg.TLS),
		n.reloadAccess(cfg),
	)
}

func (n *Node) reloadFiles() {
	n.reloads.mu.Lock()
	defer n.reloads.mu.Unlock()
	_ = n.apply(n.reloads.cfg) // logged by the parts
}

// poll reloads the files until ctx ends.
func (n *Node) poll(ctx context.Context) {
	tick := time.NewTicker(pollFiles)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			n.reloadFiles()
		}
	}
}
