package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/lag"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// TestTimelines replays the cases in testdata/timelines against the cores. A case consists of a
// comment that states what it proves, a line that describes the request, and a line for each event.
// An event's line has its time, and after "=" the actions that the core requests. Members are
// numbered. The first n are the owners, and 0 is this node unless "self" is given.
//
//	put n=3 w=2 members=5 down=4
//	0ms mint    = to 1, to 2
//	2ms ack 0   =
//	3ms ack 1   = respond
//
// During a membership change, "copying=1,2,3" names next owners that do not serve reads yet, and
// "switching=1,2,3" names next owners that already do. These are the events:
//
//   - Put: "mint" when the dot is assigned, and a member's reply, which is "ack", "sync" (an ack
//     after an fsync) or "fail".
//   - Forwarded put: "begin", and a candidate's reply, which is "withdrawn" or one of forwardReplies.
//     The members in "idle" have not just been heard, and their pings end with "pong" or "unreachable".
//     A reply without a member comes from the latest candidate. The action "ask" sends the put.
//   - Get: "begin", and a member's reply, which is "new", "old", "missing", "fail" or "repaired".
//   - All requests: "tick" when the timer fires. The action "wake" sets the timer.
//
// A case that starts with "write" follows one write through a whole cluster; see [timelineWrite].
func TestTimelines(t *testing.T) {
	files, err := filepath.Glob("testdata/timelines/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no timelines: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			for i, block := range strings.Split(strings.TrimSpace(string(text)), "\n\n") {
				if !strings.HasPrefix(block, "# ") {
					t.Errorf("case %d has no comment that says what it proves", i+1)
				}
				var got string
				synctest.Test(t, func(t *testing.T) { got = replay(t, block) })
				if got != block && !*update {
					t.Errorf("got\n%s\n\nwant\n%s", got, block)
				}
				out.WriteString(got + "\n\n")
			}
			if *update {
				if err := os.WriteFile(file, []byte(strings.TrimSpace(out.String())+"\n"), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// timelineCore adapts a core to a timeline. Its method passes an event to the core, and describes
// the resulting actions.
type timelineCore interface {
	event(what string, member int, now time.Duration) string
}

func replay(t *testing.T, block string) string {
	var out []string
	var core timelineCore
	for line := range strings.Lines(block) {
		line = strings.TrimSuffix(line, "\n")
		event, _, _ := strings.Cut(line, " =")
		words := strings.Fields(event)
		switch {
		case strings.HasPrefix(line, "#"):
			out = append(out, line)
		case core == nil:
			core = newTimelineCore(t, line)
			out = append(out, line)
		default:
			now, err := time.ParseDuration(words[0])
			if err != nil {
				t.Fatalf("%q: %v", line, err)
			}
			member := noMember
			if len(words) > 2 {
				member = int(parseLevel(t, words[2]))
			}
			out = append(out, strings.TrimSpace(fmt.Sprintf("%-22s = %s", strings.Join(words, " "), core.event(words[1], member, now))))
		}
	}
	return strings.Join(out, "\n")
}

// healthStub is a replica that only reports its PeerHealth.
type healthStub struct {
	Replica
	Pinger
	overloaded, unresponsive, idle bool
}

func (q healthStub) WasHeardWithin(time.Duration) bool { return !q.idle }

func (healthStub) Usable() bool         { return true }
func (q healthStub) Answering() bool    { return !q.unresponsive }
func (healthStub) Quiet() time.Duration { return time.Hour }
func (q healthStub) Behind() bool       { return q.overloaded }

// newOtherPlacement returns the placement with the owners other, for a route whose reads use
// readOwners.
func newOtherPlacement(readOwners, other []int, o Options) *otherPlacement {
	p := &otherPlacement{owners: other, allOwners: slices.Clone(readOwners)}
	for _, m := range other {
		if !slices.Contains(readOwners, m) {
			p.allOwners = append(p.allOwners, m)
		}
	}
	p.setQuorums(&o)
	return p
}

func newTimelineCore(t *testing.T, line string) timelineCore {
	words := strings.Fields(line)
	if words[0] == "write" {
		return newTimelineWrite(t, words)
	}

	members, self, owners, lists := 0, 0, 0, map[string][]int{}
	var rest []string
	for _, w := range words[1:] {
		name, v, _ := strings.Cut(w, "=")
		switch name {
		case "members":
			members = int(parseLevel(t, v))
		case "down", "idle", "overloaded", "unresponsive", "removed", "joining", "leaving", "copying", "switching", "fallbacks":
			for _, m := range strings.Split(v, ",") {
				lists[name] = append(lists[name], int(parseLevel(t, m)))
			}
		case "owners": // fewer than n, in a growing cluster
			owners = int(parseLevel(t, v))
		case "self":
			self = int(parseLevel(t, v))
		case "strict", "has-read", "watched":
			lists[name] = []int{0}
		default:
			rest = append(rest, w)
		}
	}
	o := parseScenario(t, strings.Join(append([]string{words[0]}, rest...), " ")).options
	o.Sloppy, o.Timeout = lists["strict"] == nil, 3*time.Second
	members = max(members, o.N)
	doc := newRing(t, members, o.N, lists["removed"]...).Document()
	for _, m := range lists["joining"] {
		doc.Members[m].Status = ring.StatusJoining
	}
	for _, m := range lists["leaving"] {
		doc.Members[m].Status = ring.StatusLeaving
	}
	r, err := ring.New(doc)
	mustSucceed(t, err)
	view := &View{View: cluster.View{Self: self, Ring: r}}
	at := route{view: view}
	var peers []*peer
	for m := range members {
		view.Alive = append(view.Alive, !slices.Contains(lists["down"], m))
		view.Replicas = append(view.Replicas, healthStub{
			overloaded:   slices.Contains(lists["overloaded"], m),
			unresponsive: slices.Contains(lists["unresponsive"], m),
			idle:         slices.Contains(lists["idle"], m),
		})
		peers = append(peers, new(peer))
		if m < cmp.Or(owners, o.N) {
			at.owners = append(at.owners, m)
		}
	}
	if next := lists["copying"]; next != nil {
		at.other = newOtherPlacement(at.owners, next, o)
		at.other.isNext = true
	} else if next := lists["switching"]; next != nil {
		at.owners, at.other = next, newOtherPlacement(next, at.owners, o)
	}
	for m := range members {
		// Next owners in the copying stage are fallback nodes, unless they are joining.
		if !slices.Contains(at.writeOwners(), m) || slices.Contains(lists["fallbacks"], m) {
			at.fallbacks = append(at.fallbacks, m)
		}
	}
	write, err := o.resolveWriteQuorums(o.N, len(at.owners))
	read, rerr := o.resolveReadQuorums(o.N, o.N)
	if err := errors.Join(err, rerr); err != nil {
		t.Fatal(err)
	}
	switch words[0] {
	case "put":
		p := &timelinePut{core: putCore{
			route: at, peers: peers, quorums: write, sloppy: o.Sloppy, ownersToSkip: len(lists["overloaded"]),
			timeout: o.Timeout, deadline: o.Timeout, hintAfter: 250 * time.Millisecond, followUpTimeout: 10 * time.Second,
		}}
		// Choose the slot as putOp.chooseLocalSlot does.
		p.core.localSlot = max(0, slices.IndexFunc(at.owners, func(m int) bool { return m == self || self >= o.N && !view.Alive[m] }))
		p.core.start(0)
		p.open = []putCall{{slot: p.core.localSlot, member: self, hint: p.core.coordinatesAsFallback()}}
		return p
	case "forward":
		view.Self = noMember // this node is not a member
		f := &timelineForward{core: forwardCore{route: at, quorums: write, timeout: o.Timeout, deadline: o.Timeout}}
		if lists["watched"] != nil {
			view.Lag = slices.Repeat(lag.Members{new(lag.Meter)}, members)
		}
		f.core.prefersHeard = lists["has-read"] != nil
		f.core.orderCandidates(o.Sloppy && write.pw == 0)
		return f
	case "get":
		return &timelineGet{core: getCore{
			route: at, peers: peers, options: o, quorums: read, deadline: o.Timeout, fallbackAfter: 250 * time.Millisecond,
			followUps: &Coordinator{cfg: Config{}.WithDefaults()},
		}}
	}
	t.Fatalf("unknown request %q", line)
	return nil
}

// describe formats a step and its calls for a timeline.
func (p progress) describe(calls []string, err error) string {
	if p.responded {
		answer := "respond"
		if err != nil {
			answer = "error: " + err.Error()
			if e, ok := err.(*UnsatisfiedError); ok {
				answer = fmt.Sprintf("error: %s %d of %d", e.Level, e.Got, e.Want)
			}
		}
		calls = append([]string{answer}, calls...)
	}
	if p.wakeAt > 0 {
		calls = append(calls, fmt.Sprint("wake ", p.wakeAt))
	}
	if p.finished {
		calls = append(calls, "end")
	}
	return strings.Join(calls, ", ")
}

type timelinePut struct {
	core putCore
	open []putCall // calls in flight
}

func (p *timelinePut) event(what string, member int, now time.Duration) string {
	var calls []putCall
	var s putStep
	switch what {
	case "mint":
		calls, s.wakeAt = p.core.onDotAssigned(nil, now)
	case "tick":
		calls, s = p.core.onTimer(nil, now)
	default:
		i := slices.IndexFunc(p.open, func(d putCall) bool { return d.member == member })
		d := p.open[i]
		p.open = slices.Delete(p.open, i, i+1)
		w := WriteReply{Durable: what == "sync"}
		if what == "fail" {
			w.Err = &RefusedError{Reason: Failed}
		}
		calls, s = p.core.onWriteReply(nil, d, w, now)
	}
	var actions []string
	for _, d := range calls {
		owner := p.core.route.writeOwners()[d.slot]
		switch {
		case d.member == noMember:
			actions = append(actions, fmt.Sprint("missed by ", owner))
			continue
		case d.hint:
			actions = append(actions, fmt.Sprintf("hint for %d to %d", owner, d.member))
		default:
			actions = append(actions, fmt.Sprint("to ", d.member))
		}
		p.open = append(p.open, d)
	}
	return s.describe(actions, s.err)
}

type timelineForward struct{ core forwardCore }

func (f *timelineForward) event(what string, member int, now time.Duration) string {
	if member == noMember && f.core.next > 0 {
		member = f.core.latestCandidate()
	}

	var s forwardStep
	switch what {
	case "begin":
		s = f.core.tryNextCandidate(now)
	case "tick":
		s = f.core.onTimer(now)
	case "pong":
		s = f.core.onPingReply(member, nil, now)
	case "unreachable":
		s = f.core.onPingReply(member, &RefusedError{Reason: Unreachable}, now)
	case "withdrawn":
		s = f.core.onWithdrawal(member, now)
	default:
		s = f.core.onReply(member, forwardReplies[what], now)
	}

	var actions []string
	if s.action != sendNothing {
		verb := map[forwardAction]string{sendPing: "ping ", sendPut: "ask ", sendRepeat: "repeat at "}[s.action]
		actions = append(actions, fmt.Sprint(verb, s.member))
	}
	return s.describe(actions, s.err)
}

var forwardReplies = map[string]error{
	"ok":      nil,
	"full":    &RefusedError{Reason: Failed},
	"large":   &RefusedError{Reason: TooLarge, Text: "too large"},
	"stale":   &RefusedError{Reason: ReadFirst, Text: "read first"},
	"unsent":  &RefusedError{Reason: Unreachable, NotSent: true},
	"cut":     &RefusedError{Reason: Unreachable},
	"closing": ErrClosed,
}

type timelineGet struct {
	core getCore
	open []getCall
}

func (g *timelineGet) event(what string, member int, now time.Duration) string {
	var calls []getCall
	var s getStep
	g.core.now = now
	switch what {
	case "begin":
		calls, s = g.core.start(nil)
	case "tick":
		calls, s = g.core.onTimer(nil, now)
	default:
		i := slices.IndexFunc(g.open, func(c getCall) bool { return int(c.member) == member })
		c := g.open[i]
		g.open = slices.Delete(g.open, i, i+1)
		r := ReadReply{}
		switch what {
		case "repaired":
			calls, s = g.core.onRepairReply(nil, c, WriteReply{}, now)
		case "missing":
			r.Missing = true
		case "fail":
			r.Err = &RefusedError{Reason: Unreachable}
		case "old":
			r.Object = newObject(1, "old")
		default:
			r.Object = overwrite(newObject(1, "old"), 2, "new")
		}
		if what != "repaired" {
			if r.Digest = 0; !r.Missing && r.Err == nil {
				r.Digest = r.Object.Digest()
			}
			if c.kind == readDigest {
				r.Object = vclock.Object{}
			}
			calls, s = g.core.onReadReply(nil, c, r, now)
		}
	}
	var actions []string
	for _, c := range calls {
		g.open = append(g.open, c)
		actions = append(actions, fmt.Sprintf("%s %d", [...]string{"digest of", "object of", "repair"}[c.kind], c.member))
	}
	description := s.describe(actions, s.err)
	if s.responded && s.err == nil {
		found := cmp.Or(joinValues(s.result.Object), "nothing")
		description = strings.Replace(description, "respond", "respond "+found, 1)
	}
	return description
}
