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
	// maxRequestBytes bounds a change that is decoded.
	maxRequestBytes = 8 << 20
	// pullTimeout bounds one fetch of a whole document.
	pullTimeout = 5 * time.Second
	// maxDocumentBytes bounds a whole document that is fetched. It is far beyond the limits of
	// the documents themselves, since merges of what several nodes took may pass those.
	maxDocumentBytes = 64 << 20
	// quiet is for how long no push must have come before a difference is not taken for one on its way.
	quiet = 2 * time.Second
	// maxHistory is how many states of a document are remembered. Metadata lag behind by some seconds; what
	// is forgotten costs a pull.
	maxHistory = 1024
)

type pullKey struct{ uuid, document string }

// docState is a document, by name, and a digest of it.
type docState struct{ document, digest string }

// history is the last states that this node's documents have gone through or taken in. A peer that shows one
// of them has nothing that is missing here: it lags behind, or its metadata do.
type history struct {
	mu     sync.Mutex
	states []docState
	next   int       // to be replaced, once there are maxHistory
	pushed time.Time // when the latest change was made or pushed here
}

func (h *history) add(s docState) {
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

func (h *history) has(s docState) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Contains(h.states, s)
}

// push notes a change that was made here or came from a peer.
func (h *history) push(s docState) {
	h.add(s)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pushed = time.Now()
}

func (h *history) busy() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.pushed) < quiet
}

// pull fetches every document of which a live peer shows a state that this node's has not been through.
// While changes are pushed that is mostly one on its way: then it waits, but no longer than PullEvery, and
// reports true.
//
//	the peer shows a digest that              this node
//	its document has been through             does nothing: the peer lags behind
//	is unknown, while changes are pushed      waits: the change is probably on its way
//	is unknown, and nothing was pushed lately fetches the document and merges it
func (g *Gossip) pull() (waits bool) {
	for _, p := range g.Peers() {
		if !p.Alive || g.isSelf(p) {
			continue
		}
		g.mu.Lock()
		digests := g.mu.seen[p.UUID].meta.Digests
		g.mu.Unlock()
		for name, d := range g.cfg.Documents {
			theirs, ours, key := digests[name], digest(d), pullKey{p.UUID, name}
			// Noted each time: the state may have come by a way that notes nothing, such as from
			// the disk.
			g.had.add(docState{name, ours})
			if theirs == "" || g.had.has(docState{name, theirs}) || g.ctx.Err() != nil {
				delete(g.unknown, key)
				continue
			}
			if g.unknown[key].IsZero() {
				g.unknown[key] = time.Now()
			}
			if g.had.busy() && time.Since(g.unknown[key]) < g.cfg.PullEvery {
				waits = true
				continue
			}
			if err := g.pullOne(p.Peer, name, d); err != nil {
				g.cfg.Logger.Info("could not fetch cluster metadata from a member; will retry", "document", name, "member", p.Name, "err", err)
				continue
			}
			delete(g.unknown, key)
			// It is part of this node's document now, whatever else that has. Without this the peer
			// would be asked again until it has merged as well.
			g.had.add(docState{name, theirs})
			// Others may fetch from this node what came from a peer that they do not reach.
			if digest(d) != ours {
				g.Publish()
			}
		}
	}
	return waits
}

func (g *Gossip) pullOne(addr, name string, d Document) error {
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

// push is the request of cluster.KindPush: a part of a document that its Merge takes.
type push struct {
	Document string `json:"Document"`
	Delta    []byte `json:"Delta"`
}

// Broadcast hands a change of a document to every live peer at once and returns how many
// took it by the end of ctx. Those that did not will see another digest and fetch.
func (g *Gossip) Broadcast(ctx context.Context, document string, delta []byte) (reached int) {
	payload, err := json.Marshal(push{document, delta})
	if err != nil {
		panic(err) // plain data: cannot fail
	}
	if d, ok := g.cfg.Documents[document]; ok {
		g.had.push(docState{document, digest(d)})
	}
	// The new digest goes out in any case: a peer that misses the push will see it.
	g.Publish()
	peers := slices.DeleteFunc(slices.Clone(g.Peers()), func(p Peer) bool { return !p.Alive || g.isSelf(p) })
	addrs := make([]string, len(peers))
	for i, p := range peers {
		addrs[i] = p.Peer
	}
	accepted := 0
	for i, r := range pushEndpoint.Broadcast(ctx, g.cfg.Call, addrs, 0, payload) {
		if r.Err != nil {
			g.cfg.Logger.Debug("could not push a metadata change to a member", "document", document, "member", peers[i].Name, "err", r.Err)
			continue
		}
		accepted++
	}
	return accepted
}

// Serve answers a cluster.KindDocument or cluster.KindPush request of a member. It may wait for the disk.
func (g *Gossip) Serve(kind cluster.Kind, payload []byte) ([]byte, error) {
	switch kind {
	case cluster.KindDocument:
		d, ok := g.cfg.Documents[string(payload)]
		if !ok {
			return nil, fmt.Errorf("gossip: unknown metadata document %.64q", payload)
		}
		return d.Encode()
	case cluster.KindPush:
		if len(payload) > maxRequestBytes {
			return nil, fmt.Errorf("gossip: the metadata change has %d bytes, but the limit is %d", len(payload), maxRequestBytes)
		}
		var p push
		if err := json.Unmarshal(payload, &p); err != nil {
			return nil, fmt.Errorf("gossip: malformed metadata change: %w", err)
		}
		d, ok := g.cfg.Documents[p.Document]
		if !ok {
			return nil, fmt.Errorf("gossip: unknown metadata document %.64q", p.Document)
		}
		// A push may come twice, or after the same change has come by a pull.
		before := d.Digest()
		if err := d.Merge(p.Delta); err != nil {
			return nil, err
		}
		g.had.push(docState{p.Document, digest(d)})
		if d.Digest() != before {
			g.Publish()
		}
		return nil, nil
	}
	return nil, fmt.Errorf("gossip: %w %d", cluster.ErrUnknownKind, kind)
}
