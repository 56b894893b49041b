package gossip

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/cluster"
)

const (
	// maxRequestBytes limits the size of a pushed change.
	maxRequestBytes = 8 << 20
	// pullTimeout limits one fetch of a whole document.
	pullTimeout = 5 * time.Second
	// maxDocumentBytes limits the size of a fetched document. It is far above the documents' own
	// limits, because merging concurrent changes from several nodes can exceed those limits.
	maxDocumentBytes = 64 << 20
	// For pushGracePeriod after the latest push, an unknown digest is assumed to belong to a change
	// that is still in flight.
	pushGracePeriod = 2 * time.Second
	// maxHistory is the number of document states that are remembered. A peer's metadata lags by a
	// few seconds, and a forgotten state only costs an unnecessary pull.
	maxHistory = 1024
)

type pullKey struct{ uuid, document string }

// docState identifies one state of a document by the document's name and digest.
type docState struct{ document, digest string }

// digestHistory holds the recent states that this node's documents have passed through or merged. A
// peer that announces one of these states has nothing new for this node, because the peer or its
// metadata is lagging.
type digestHistory struct {
	mu       sync.Mutex
	states   []docState
	next     int       // the index to overwrite when states is full
	lastPush time.Time // when a change was last broadcast or received
}

// add remembers the document state s, unless it is already known. If the history is full, s
// replaces the oldest state.
func (h *digestHistory) add(s docState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case slices.Contains(h.states, s):
	case len(h.states) < maxHistory:
		h.states = append(h.states, s)
	default:
		h.states[h.next] = s
		h.next = (h.next + 1) % maxHistory
	}
}

func (h *digestHistory) contains(s docState) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Contains(h.states, s)
}

// recordPush adds s, the state of a document after this node has broadcast or received a change, to
// the history. It also records the time for hasRecentPush.
func (h *digestHistory) recordPush(s docState) {
	h.add(s)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastPush = time.Now()
}

// hasRecentPush reports whether this node has broadcast or received a change of a document within
// the last pushGracePeriod.
func (h *digestHistory) hasRecentPush() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.lastPush) < pushGracePeriod
}

// pullDocuments fetches and merges each document for which a live peer announces a digest that is
// not in the history. If a merge changes a document, it publishes the new digest.
//
// While changes are being pushed, an unknown digest usually belongs to a push that is still in
// flight. The fetch is then postponed for up to PullEvery, and pullDocuments returns true.
func (g *Gossip) pullDocuments() (postponed bool) {
	for _, p := range g.Peers() {
		if !p.Alive || g.isSelf(p) {
			continue
		}
		g.mu.Lock()
		digests := g.mu.states[p.UUID].meta.Digests
		g.mu.Unlock()
		for name, d := range g.cfg.Documents {
			theirs, ours, key := digests[name], hexDigest(d), pullKey{p.UUID, name}
			// Record the local state every time, because the document may have changed without a
			// push, for example when it was loaded from disk.
			g.history.add(docState{name, ours})
			if theirs == "" || g.history.contains(docState{name, theirs}) || g.ctx.Err() != nil {
				delete(g.unknownSince, key)
				continue
			}
			if g.unknownSince[key].IsZero() {
				g.unknownSince[key] = time.Now()
			}
			if g.history.hasRecentPush() && time.Since(g.unknownSince[key]) < g.cfg.PullEvery {
				postponed = true
				continue
			}
			if err := g.pullDocument(p.Peer, name, d); err != nil {
				g.cfg.Logger.Info("could not fetch cluster metadata from a member; will retry", "document", name, "member", p.Name, "err", err)
				continue
			}
			delete(g.unknownSince, key)
			// The local document now includes the peer's state. Without this entry, this node would
			// fetch the document again until the peer had merged too.
			g.history.add(docState{name, theirs})
			// Members that cannot reach the peer can now fetch the change from this node.
			if hexDigest(d) != ours {
				g.Publish()
			}
		}
	}
	return postponed
}

// pullDocument fetches the named document from the node at addr, and merges it into d.
func (g *Gossip) pullDocument(addr, name string, d Document) error {
	ctx, cancel := context.WithTimeout(g.ctx, pullTimeout)
	defer cancel()
	data, err := DocumentEndpoint.Call(ctx, g.cfg.Call, addr, name)
	if err != nil {
		return err
	}
	if len(data) > maxDocumentBytes {
		return fmt.Errorf("the metadata document has %d bytes, but the limit is %d", len(data), maxDocumentBytes)
	}
	return d.Merge(data)
}

// pushRequest is the request of cluster.KindDocumentPush. Delta is passed to the Merge method of
// the named document.
type pushRequest struct {
	Document string `json:"Document"`
	Delta    []byte `json:"Delta"`
}

// Broadcast pushes a change of a document to all live peers in parallel, and returns the UUIDs of
// those that accepted it before ctx was done. The remaining peers fetch the document when they see the
// new digest.
func (g *Gossip) Broadcast(ctx context.Context, document string, delta []byte) (accepted []string) {
	payload, err := json.Marshal(pushRequest{document, delta})
	if err != nil {
		panic(err) // Plain data always encodes.
	}
	if d, ok := g.cfg.Documents[document]; ok {
		g.history.recordPush(docState{document, hexDigest(d)})
	}
	// Publish the new digest first, so that a peer that misses the push still notices the change.
	g.Publish()
	peers := slices.DeleteFunc(slices.Clone(g.Peers()), func(p Peer) bool { return !p.Alive || g.isSelf(p) })
	addrs := make([]string, len(peers))
	for i, p := range peers {
		addrs[i] = p.Peer
	}
	for i, r := range pushEndpoint.Broadcast(ctx, g.cfg.Call, addrs, 0, payload) {
		if r.Err != nil {
			g.cfg.Logger.Debug("could not push a metadata change to a member", "document", document, "member", peers[i].Name, "err", r.Err)
			continue
		}
		accepted = append(accepted, peers[i].UUID)
	}
	return accepted
}

// Serve handles a member's request to fetch a document or to push a change. It may wait for the
// disk. If a push changes the document, Serve publishes the new digest.
func (g *Gossip) Serve(kind cluster.Kind, payload []byte) ([]byte, error) {
	switch kind {
	case cluster.KindDocument:
		d, ok := g.cfg.Documents[string(payload)]
		if !ok {
			return nil, fmt.Errorf("gossip: unknown metadata document %.64q", payload)
		}
		return d.Encode()
	case cluster.KindDocumentPush:
		if len(payload) > maxRequestBytes {
			return nil, fmt.Errorf("gossip: the metadata change has %d bytes, but the limit is %d", len(payload), maxRequestBytes)
		}
		var p pushRequest
		if err := json.Unmarshal(payload, &p); err != nil {
			return nil, fmt.Errorf("gossip: malformed metadata change: %w", err)
		}
		d, ok := g.cfg.Documents[p.Document]
		if !ok {
			return nil, fmt.Errorf("gossip: unknown metadata document %.64q", p.Document)
		}
		// The digest stays the same if the push is a duplicate, or if a pull has already delivered
		// the change.
		before := d.Digest()
		if err := d.Merge(p.Delta); err != nil {
			return nil, err
		}
		g.history.recordPush(docState{p.Document, hexDigest(d)})
		if d.Digest() != before {
			g.Publish()
		}
		return nil, nil
	}
	return nil, fmt.Errorf("gossip: %w %d", cluster.ErrUnknownKind, kind)
}

// LagsBehind reports whether another member is alive, but has not announced the digest that this node has for a document.
func (g *Gossip) LagsBehind(uuid, document string) bool {
	isAlive := slices.ContainsFunc(g.Peers(), func(p Peer) bool { return p.UUID == uuid && p.Alive && !g.isSelf(p) })
	ours := hexDigest(g.cfg.Documents[document])

	g.mu.Lock()
	defer g.mu.Unlock()
	return isAlive && g.mu.states[uuid].meta.Digests[document] != ours
}
