package membership

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// newIsolatedBootstrapper returns the Bootstrapper of node i, which expects three nodes but cannot
// reach any.
func newIsolatedBootstrapper(t testing.TB, i int, store Store) *Bootstrapper {
	t.Helper()
	f, err := NewBootstrapper(BootstrapConfig{
		Self: nodeIdentity(i), Incarnation: uint64(i), Expect: 3, Partitions: 16, N: 3, Tokens: 8, Store: store, Lookup: lookupNothing,
		Call: func(context.Context, string, cluster.Kind, []byte) ([]byte, error) {
			return nil, errors.New("unreachable")
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func proposalOf(t testing.TB, proposer int, members ...int) proposal {
	var all []cluster.Node
	for _, i := range members {
		all = append(all, nodeIdentity(i))
	}
	return proposal{Proposer: nodeIdentity(proposer).UUID, Document: withMembers(newIsolatedBootstrapper(t, proposer, newStore()).newRing(), all)}
}

func TestServeProposal(t *testing.T) {
	first, other := proposalOf(t, 1, 1, 2, 3), proposalOf(t, 1, 1, 2, 3)
	with := func(change func(p *proposal)) proposal {
		p := first
		p.Document.Members = slices.Clone(p.Document.Members)
		change(&p)
		return p
	}
	for _, c := range []struct {
		name  string
		prior func(a *agreement)
		ask   proposal
		why   string // part of the reason, or "" if granted
	}{
		{"the first", nil, first, ""},
		{"the same again", func(a *agreement) { a.promise = &first }, first, ""},
		{"another one", func(a *agreement) { a.promise = &other }, first, "already accepted a different initial ring"},
		{"while it has its own proposal", func(a *agreement) { a.proposal = &other }, first, "proposing its own initial ring"},
		{"of the ring that it has", func(a *agreement) { a.document = &first.Document }, first, ""},
		{"against the ring that it has", func(a *agreement) { a.document = &other.Document }, first, "already has a ring"},
		{"without this node", nil, proposalOf(t, 1, 1, 3, 4), "not an initial ring"},
		{"without its proposer", nil, with(func(p *proposal) { p.Proposer = "uuid-09" }), "not an initial ring"},
		{"in this node's name", nil, with(func(p *proposal) { p.Proposer = nodeIdentity(2).UUID }), "not an initial ring"},
		{"of another number", nil, proposalOf(t, 1, 1, 2), "--expect 3"},
		{"a later version", nil, with(func(p *proposal) { p.Document.Version, p.Document.Parent = 2, strings.Repeat("0", 64) }), "not an initial ring"},
		{"an invalid one", nil, with(func(p *proposal) { p.Document.Members[0].Weight = 0 }), "weight"},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := newStore()
			f := newIsolatedBootstrapper(t, 2, store)
			agreed := &f.state.agreement
			if c.prior != nil {
				c.prior(agreed)
			}
			if agreed.document != nil {
				if _, err := f.chain.Adopt(*agreed.document); err != nil {
					t.Fatal(err)
				}
			}
			had := agreed.promise
			got := f.serveProposal(c.ask)
			if got.Granted != (c.why == "") || !strings.Contains(got.Reason, c.why) {
				t.Fatalf("serveProposal = %+v, want reason %q", got, c.why)
			}
			if !got.Granted && agreed.promise != had {
				t.Error("a refused proposal was remembered")
			}
			if got.Granted && agreed.document == nil {
				if again := newIsolatedBootstrapper(t, 2, store).state.agreement.promise; again == nil || again.Document.Hash() != c.ask.Document.Hash() {
					t.Error("a new process does not know the promise")
				}
			}
		})
	}
}

func TestPromiseIsRefusedIfSaveFails(t *testing.T) {
	store := newStore()
	store.saveErr = errors.New("disk full")
	f := newIsolatedBootstrapper(t, 2, store)
	if got := f.serveProposal(proposalOf(t, 1, 1, 2, 3)); got.Granted || f.state.agreement.promise != nil {
		t.Errorf("promised without a disk: %+v", got)
	}
}

func TestPromiseRelease(t *testing.T) {
	p, other := proposalOf(t, 1, 1, 2, 3), proposalOf(t, 1, 1, 2, 3)
	hash := p.Document.Hash()
	encoded := func(d ring.Document) json.RawMessage {
		b, err := d.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	const before, asAnother, since = 0, 1, 2 // promise counts at the time when the hello was sent
	for _, c := range []struct {
		name     string
		from     int
		asked    int
		proposal string
		document json.RawMessage
		want     string // "held", "released", "adopted", or the error
	}{
		{"still proposed", 1, since, hash, nil, "held"},
		{"proposes another", 1, since, other.Document.Hash(), nil, "released"},
		{"proposes nothing", 1, since, "", nil, "released"},
		{"response to a hello sent before the promise", 1, before, "", nil, "held"},
		{"response to a hello sent during an earlier promise", 1, asAnother, "", nil, "held"},
		{"another node proposes nothing", 3, since, "", nil, "held"},
		{"decided", 1, since, "", encoded(p.Document), "adopted"},
		{"decided, reported by another node", 3, before, "", encoded(p.Document), "adopted"},
		{"decided without this node", 1, since, "", encoded(proposalOf(t, 1, 1, 3, 4).Document), ErrNotMember.Error()},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newIsolatedBootstrapper(t, 2, newStore())
			agreed := &f.state.agreement
			agreed.recordPromise(other)
			agreed.recordPromise(p)
			h := hello{From: nodeInfo{Self: nodeIdentity(c.from), Incarnation: 1, Expect: 3}, Proposal: c.proposal, Document: c.document}
			got := "held"
			_, err := f.handleHelloResult("", "", rpc.Result[[]byte]{Response: mustMarshal(h)}, c.asked)
			switch {
			case err != nil:
				got = err.Error()
			case agreed.document != nil && agreed.document.Hash() == hash:
				got = "adopted"
			case agreed.promise == nil:
				got = "released"
			}
			if got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
