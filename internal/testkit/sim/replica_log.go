package sim

import (
	"context"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// eventKind says what a replicaEvent records.
type eventKind string

const (
	eventForward eventKind = "forward" // a node has forwarded a write
	eventApply   eventKind = "apply"   // a store has assigned a dot to a write, or has recognized the write
	eventHold    eventKind = "hold"    // an owner has confirmed that it has committed an object
	eventRead    eventKind = "read"    // an owner has replied to a read that asks about a write
)

// replicaEvent is a call from a coordinator to a replica.
type replicaEvent struct {
	kind     eventKind
	from, to string // node names
	// start and end order the events, because virtual time stands still while a node computes. end is 0 while the call is in flight.
	start, end int
	at         time.Time
	id         vclock.RequestID
	object     vclock.Object // of eventApply and eventHold
	wasFound   bool          // the reply to a read says that the write has been applied
}

// replicaLog records the replica calls of all coordinators, by the canonical name of the key. It is safe for concurrent use.
type replicaLog struct {
	mu     sync.Mutex
	ticks  int
	events map[string][]*replicaEvent
	// The writes that the node heldFrom forwards wait in held.
	heldFrom string
	held     []heldForward
}

type heldForward struct {
	to   string
	send func()
}

// startReplicaLog records the replica calls of all later requests in a new log.
func (c *Cluster) startReplicaLog() *replicaLog {
	l := &replicaLog{events: map[string][]*replicaEvent{}}
	c.replicaLog.Store(l)
	return l
}

// loggedView implements quorum.Config.Trace.
func (c *Cluster) loggedView(_ context.Context, v *quorum.View) *quorum.View {
	l := c.replicaLog.Load()
	if l == nil || v.Self < 0 {
		return v
	}

	members := v.Ring.Members()
	self := members[v.Self].Name
	logged := *v
	logged.Local = loggedLocal{v.Local.(*replica.Local), loggedLink{l, self, self}}
	logged.Replicas = slices.Clone(v.Replicas)
	logged.Replicas[v.Self] = logged.Local
	for i, r := range v.Replicas {
		if remote, ok := r.(*replica.Remote); ok {
			logged.Replicas[i] = loggedRemote{remote, loggedLink{l, self, members[i].Name}}
		}
	}
	return &logged
}

// eventsOf returns the events of a key in the order of their starts. Of the calls that have failed or are in flight, it
// includes only forwarded writes.
func (l *replicaLog) eventsOf(key string) (events []replicaEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events[key] {
		if e.end > 0 || e.kind == eventForward {
			events = append(events, *e)
		}
	}
	return events
}

// timeUntilForwarded is enough for the reads and pings that precede a forwarded write on healthy links.
const timeUntilForwarded = 8 * time.Millisecond

// holdForwards delays the writes that a node forwards until releaseForwards, so that one fault can hit all of them in flight.
func (l *replicaLog) holdForwards(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heldFrom = node
}

// releaseForwards sends the delayed writes, and returns their receivers.
func (l *replicaLog) releaseForwards() (receivers []string) {
	l.mu.Lock()
	held := l.held
	l.held = nil
	l.heldFrom = ""
	l.mu.Unlock()

	for _, f := range held {
		f.send()
		receivers = append(receivers, f.to)
	}
	return receivers
}

// loggedLink records the calls of one coordinator to one replica.
type loggedLink struct {
	log      *replicaLog
	from, to string
}

// begin records the start of a call, and returns the function that records its result.
func (k loggedLink) begin(kind eventKind, key string, id vclock.RequestID) (end func(o vclock.Object, wasFound bool)) {
	l := k.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ticks++
	e := &replicaEvent{kind: kind, from: k.from, to: k.to, start: l.ticks, at: time.Now(), id: id}
	l.events[key] = append(l.events[key], e)

	return func(o vclock.Object, wasFound bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.ticks++
		e.end = l.ticks
		e.object = o
		e.wasFound = wasFound
	}
}

func (k loggedLink) wrapRead(q quorum.Read) quorum.Read {
	if q.For != "" || q.Did == (vclock.RequestID{}) {
		return q
	}

	end := k.begin(eventRead, q.Name, q.Did)
	done := q.Done
	q.Done = func(reply quorum.ReadReply) {
		if reply.Err == nil {
			end(vclock.Object{}, reply.Did)
		}
		done(reply)
	}
	return q
}

func (k loggedLink) wrapMerge(m quorum.Merge) quorum.Merge {
	end := k.begin(eventHold, m.Name, vclock.RequestID{})
	done := m.Done
	m.Done = func(reply quorum.WriteReply) {
		if reply.Err == nil && m.For == "" {
			end(m.Object, false)
		}
		done(reply)
	}
	return m
}

// loggedLocal and loggedRemote embed the concrete replicas, so that the coordinator still finds their optional interfaces.
type loggedLocal struct {
	*replica.Local
	link loggedLink
}

func (r loggedLocal) Read(q quorum.Read)   { r.Local.Read(r.link.wrapRead(q)) }
func (r loggedLocal) Merge(m quorum.Merge) { r.Local.Merge(r.link.wrapMerge(m)) }

func (r loggedLocal) Mint(m quorum.Mint) {
	id := m.Write.RequestID
	if m.Update != nil {
		id = m.Update.RequestID
	}
	endApply := r.link.begin(eventApply, m.Name, id)
	endHold := r.link.begin(eventHold, m.Name, vclock.RequestID{})

	logged := m
	logged.Minted = func(o vclock.Object) {
		endApply(o, false)
		m.Minted(o)
	}
	logged.Done = func(o vclock.Object, reply quorum.WriteReply) {
		if reply.Err == nil && m.For == "" {
			endHold(o, false)
		}
		m.Done(o, reply)
	}
	r.Local.Mint(logged)
}

type loggedRemote struct {
	*replica.Remote
	link loggedLink
}

func (r loggedRemote) Read(q quorum.Read)   { r.Remote.Read(r.link.wrapRead(q)) }
func (r loggedRemote) Merge(m quorum.Merge) { r.Remote.Merge(r.link.wrapMerge(m)) }

func (r loggedRemote) Forward(f quorum.Forward) {
	end := r.link.begin(eventForward, f.Request.Key.Name(), f.Request.RequestID)
	done := f.Done
	f.Done = func(result quorum.PutResult, err error) {
		end(vclock.Object{}, false)
		done(result, err)
	}

	l := r.link.log
	l.mu.Lock()
	isHeld := l.heldFrom == r.link.from
	if isHeld {
		l.held = append(l.held, heldForward{r.link.to, func() { r.Remote.Forward(f) }})
	}
	l.mu.Unlock()

	if !isHeld {
		r.Remote.Forward(f)
	}
}
