package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/paxos"
	"cartwheel/ring"
)

const (
	// pollEvery is between two rounds of the member that looks after changes.
	pollEvery = time.Second
	// patience is how long the next in rank waits for that member's questions, and again for each rank.
	patience = 4 * time.Second
	// absentTimeout bounds a request to a member that seems to be away. It is asked all the same: gossip may be wrong.
	absentTimeout = 250 * time.Millisecond
)

// ChangerConfig says how the ring changes. All fields but Paced and Logger are required.
type ChangerConfig struct {
	Self  string // uuid of this node
	Chain *Chain // that of the Former, once it has a document
	Store Store  // of what this node has promised
	Call  cluster.Call
	Alive func(uuid string) bool // as gossip has it: a hint who looks after changes

	// CallAddr reaches nodes that are waiting to join.
	CallAddr cluster.CallAddr

	// State says what this node has done of what the next ring waits for. Its version is the one that requests which begin
	// now go by. allDrained: all members have drained version; before, nothing counts as copied.
	State func(version uint64, allDrained bool) Report
	// RemovalRisk is asked before a member is dropped without --force.
	RemovalRisk RemovalRisk
	// Taken is called with another document that this node has got. An older one may come last.
	Taken func(ring.Document)
	// Paced is called with what operators allow to be copied, when that changes. It must not block, nor call the Changer. It
	// may be nil.
	Paced func(Pace)

	Logger *slog.Logger // discards
}

// Changer decides with the other members which ring comes next. Run it once; all else may be called by several goroutines.
type Changer struct {
	cfg ChangerConfig

	voting sync.Mutex // held over the save of a vote: the disk has the latest
	vote   vote

	mu      sync.Mutex
	highest paxos.Ballot // that was heard of
	rounds  rounds
	joiners joiners
	waits   string    // what whoever looks after changes waits for
	asked   time.Time // by that node
	alarm   error     // [ErrFork]
	pace    paceOrder
}

// Status is what a node knows of a change of the ring.
type Status struct {
	Waits   string        // for what the next ring waits, in words; "" if for nothing
	Joining []ring.Member // who has asked this node to join; with the Tokens of the member whose place it takes
	Pace    Pace
	Room    map[string]int64 // of their disks in bytes, by uuid, as far as it is known

	Staged    []string // UUIDs of the joining nodes that wait for an operator to commit a change
	NameTaken []string // UUIDs of the joining nodes that have a member's name, and wait for [Changer.Replace]
}

// NewChanger returns the Changer of a member.
func NewChanger(cfg ChangerConfig) (*Changer, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	v, err := load(cfg.Store, ballotFile, "vote on the next ring version", func(b []byte) (v vote, err error) { return v, json.Unmarshal(b, &v) })
	if err != nil {
		return nil, err
	}
	c := &Changer{cfg: cfg, joiners: joiners{}, asked: time.Now()}
	if v != nil {
		c.vote, c.highest = *v, v.Acceptor.Promised
	}
	return c, nil
}

// Run looks after changes while it is this node's turn. It returns when ctx ends, or with [ErrRemoved] when this node is no
// member any more.
func (c *Changer) Run(ctx context.Context) error {
	for {
		if Removed(c.cfg.Chain.Document(), c.cfg.Self) {
			return ErrRemoved
		}
		if c.turn(time.Now()) {
			c.round(ctx)
		}
		if err := pause(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// turn reports whether this node looks after changes now: the live owner with the lowest uuid does, and others if
// nobody has asked them for long. That several do at times is no fault.
func (c *Changer) turn(now time.Time) bool {
	owners, rank := living(*c.cfg.Chain.Document()), 0
	for _, uuid := range owners {
		if c.cfg.Alive(uuid) && (uuid < c.cfg.Self || !slices.Contains(owners, c.cfg.Self)) {
			rank++
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return rank == 0 || now.Sub(c.asked) > time.Duration(rank)*patience
}

// round takes the next step, if there is one, and notes what it waits for.
func (c *Changer) round(ctx context.Context) {
	p := c.poll(ctx, true)
	next, waits := p.next()
	if next != nil {
		_, waits = c.propose(ctx, p.doc, *next)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if waits != "" && waits != c.waits {
		c.cfg.Logger.Debug("the next ring version is delayed", "version", p.doc.Version, "for", waits)
	}
	c.waits = waits
}

// Take makes doc this node's ring if it is a later one of its part, and tells the node. [ErrFork] stops all changes here.
func (c *Changer) Take(doc ring.Document) error {
	if foreign(*c.cfg.Chain.Document(), doc, c.cfg.Self) {
		return nil
	}
	news, err := c.cfg.Chain.Take(doc)
	if errors.Is(err, ErrFork) {
		c.cfg.Logger.Error("another node has a different ring with the same version", "err", err)
		c.mu.Lock()
		c.alarm = err
		c.mu.Unlock()
	}
	if news {
		c.cfg.Taken(doc)
	}
	return err
}

// Status says how a change stands.
func (c *Changer) Status() (s Status) {
	doc := c.cfg.Chain.Document()
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Room, s.Pace = map[string]int64{}, c.pace.Pace
	if s.Waits = c.waits; c.alarm != nil {
		s.Waits = c.alarm.Error()
	}
	for _, j := range c.joiners.lately(time.Now()) {
		if !member(doc, j.Node.UUID) {
			s.Joining = append(s.Joining, j.member(doc))
			if j.needsOrder(doc) {
				s.NameTaken = append(s.NameTaken, j.Node.UUID)
			} else if j.Staged {
				s.Staged = append(s.Staged, j.Node.UUID)
			}
			if j.Room != nil {
				s.Room[j.Node.UUID] = *j.Room
			}
		}
	}
	return s
}

// Serve answers a cluster.KindJoin, KindBallot or KindDone request of another node. It may wait for the disk.
func (c *Changer) Serve(_ string, kind cluster.Kind, payload []byte) ([]byte, error) {
	if len(payload) > maxRequestBytes {
		return nil, fmt.Errorf("the request has %d bytes, but the limit is %d", len(payload), maxRequestBytes)
	}
	switch kind {
	case cluster.KindJoin:
		return serve(payload, c.serveJoin)
	case cluster.KindBallot:
		return serve(payload, c.serveBallot)
	case cluster.KindDone:
		return serve(payload, c.serveDone)
	}
	return nil, fmt.Errorf("membership: %w %d", cluster.ErrUnknownKind, kind)
}

func serve[Q, A any](payload []byte, answer func(Q) A) ([]byte, error) {
	var q Q
	if err := json.Unmarshal(payload, &q); err != nil {
		return nil, fmt.Errorf("malformed membership request: %w", err)
	}
	return json.Marshal(answer(q))
}

func (c *Changer) serveJoin(j joiner) joinAnswer {
	doc := c.cfg.Chain.Document()
	if err := j.checkAdmission(doc); err != nil && !j.needsOrder(doc) {
		return joinAnswer{Refused: err.Error()}
	}
	if member(doc, j.Node.UUID) {
		return joinAnswer{} // the answer to its next hello has the ring
	}
	up := c.livePredecessor(j, doc) != nil
	c.mu.Lock()
	defer c.mu.Unlock()
	switch err := c.joiners.note(j, time.Now()); {
	case err != nil:
		return joinAnswer{Waits: err.Error()}
	case j.Staged:
		return joinAnswer{Waits: `an operator must approve this node with "cartwheel cluster commit"`}
	case c.waits != "":
		return joinAnswer{Waits: c.waits, MemberUp: up}
	}
	return joinAnswer{Waits: "the members are voting on the next ring version", MemberUp: up}
}

func (c *Changer) serveBallot(s ballotStep) ballotAnswer {
	c.voting.Lock()
	defer c.voting.Unlock()
	after, a := c.vote.cast(*c.cfg.Chain.Document(), s)
	if !a.Granted {
		return a
	}
	// Durable first: a promise forgotten in a crash could let two rings follow one.
	if err := c.cfg.Store.Save(ballotFile, encode(after)); err != nil {
		return ballotAnswer{Why: fmt.Sprintf("save the vote: %v", err)}
	}
	c.vote = after
	if s.Value != nil {
		a.Acceptor.Value = nil // the asker has it
	}
	return a
}

func (c *Changer) serveDone(q doneQuestion) (a doneAnswer) {
	c.learn(q.Document)
	doc := c.cfg.Chain.Document()
	c.obey(q.Pace)
	a.Accepted = c.accepted(doc)
	a.Report = c.cfg.State(q.Version, q.Drained)
	c.mu.Lock()
	defer c.mu.Unlock()
	a.Pace = c.pace
	a.Joiners = c.joiners.lately(time.Now())
	if q.Looks && q.Version >= doc.Version {
		c.waits, c.asked = q.Waits, time.Now()
	}
	return a
}

// accepted returns the ring after doc that this node has accepted, nil if none. It may be decided, or never be.
func (c *Changer) accepted(doc *ring.Document) []byte {
	c.voting.Lock()
	defer c.voting.Unlock()
	if c.vote.Parent != doc.Hash() {
		return nil
	}
	return c.vote.Acceptor.Value
}
