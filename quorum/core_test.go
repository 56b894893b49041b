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
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// Timelines are text: a comment on what the case proves, a line with the request, and a line for each event with the
// moment at which it comes. Behind "=" stands what the core wants done. Members are numbers; the first n are the key's
// owners, 0 is this node unless "self" says another one.
//
//	put n=3 w=2 members=5 away=4
//	0ms mint       = to 1, to 2
//	2ms ack 0      =
//	3ms ack 1      = answer
//
// While owners change, "copying=1,2,3" names the next owners, which reads do not ask yet, and "switching=1,2,3" the next
// owners that reads ask already.
//
// Events of a put: mint, and what a member answers (ack, sync: it has the write fsynced, fail). Of a forward: what the
// node asked answers (ok, full, large: the client's fault, cut: nobody knows). Of a read: begin, and which copy a member
// has (new, old, missing) or that it is mended. Of all: tick, when time has passed; "wake" says when one is wanted.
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
				got := replay(t, block)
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

// timed is a core as a timeline drives it: it takes an event of a member, and says what it wants.
type timed interface {
	event(what string, member int, now time.Duration) string
}

func replay(t *testing.T, block string) string {
	var out []string
	var core timed
	for line := range strings.Lines(block) {
		line = strings.TrimSuffix(line, "\n")
		event, _, _ := strings.Cut(line, " =")
		words := strings.Fields(event)
		switch {
		case strings.HasPrefix(line, "#"):
			out = append(out, line)
		case core == nil:
			core = coreOf(t, line)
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

// quiet is a member as this node knows it without asking.
type quiet struct {
	Replica
	behind, broken bool
}

func (quiet) Usable() bool         { return true }
func (q quiet) Answering() bool    { return !q.broken }
func (quiet) Quiet() time.Duration { return time.Hour }
func (q quiet) Behind() bool       { return q.behind }

// otherOwners is the other placement beside the owners that reads ask.
func otherOwners(asked, other []int, o Options) *otherPlacement {
	p := &otherPlacement{owners: other, allOwners: slices.Clone(asked)}
	for _, m := range other {
		if !slices.Contains(asked, m) {
			p.allOwners = append(p.allOwners, m)
		}
	}
	p.setQuorums(&o)
	return p
}

func coreOf(t *testing.T, line string) timed {
	words := strings.Fields(line)
	members, self, owners, lists := 0, 0, 0, map[string][]int{}
	var rest []string
	for _, w := range words[1:] {
		name, v, _ := strings.Cut(w, "=")
		switch name {
		case "members":
			members = int(parseLevel(t, v))
		case "away", "behind", "broken", "dead", "copying", "switching", "fallbacks":
			for _, m := range strings.Split(v, ",") {
				lists[name] = append(lists[name], int(parseLevel(t, m)))
			}
		case "owners": // fewer than n, in a ring that grows
			owners = int(parseLevel(t, v))
		case "self":
			self = int(parseLevel(t, v))
		case "strict":
			lists[name] = []int{0}
		default:
			rest = append(rest, w)
		}
	}
	o := parseScenario(t, strings.Join(append([]string{words[0]}, rest...), " ")).options
	o.Sloppy, o.Timeout = lists["strict"] == nil, 3*time.Second
	members = max(members, o.N)
	view := &View{View: cluster.View{Self: self, Ring: newRing(t, members, o.N, lists["dead"]...)}}
	at := route{view: view}
	var peers []*peer
	for m := range members {
		view.Alive = append(view.Alive, !slices.Contains(lists["away"], m))
		view.Replicas = append(view.Replicas, quiet{behind: slices.Contains(lists["behind"], m), broken: slices.Contains(lists["broken"], m)})
		peers = append(peers, new(peer))
		if m < cmp.Or(owners, o.N) {
			at.owners = append(at.owners, m)
		}
	}
	if next := lists["copying"]; next != nil {
		at.other = otherOwners(at.owners, next, o)
		at.other.isNext = true
	} else if next := lists["switching"]; next != nil {
		at.owners, at.other = next, otherOwners(next, at.owners, o)
	}
	for m := range members {
		// Next owners that copy are fallbacks, unless they are joining.
		if !slices.Contains(at.writeOwners(), m) || slices.Contains(lists["fallbacks"], m) {
			at.fallbacks = append(at.fallbacks, m)
		}
	}
	write, err := o.resolveWriteQuorums(len(at.owners))
	read, rerr := o.resolveReadQuorums(o.N)
	if err := errors.Join(err, rerr); err != nil {
		t.Fatal(err)
	}
	switch words[0] {
	case "put":
		p := &timedPut{core: putCore{
			route: at, peers: peers, quorums: write, sloppy: o.Sloppy, ownersToSkip: len(lists["behind"]),
			timeout: o.Timeout, deadline: o.Timeout, hintAfter: 250 * time.Millisecond, followUpTimeout: 10 * time.Second,
		}}
		// As put.chooseLocalSlot finds it.
		p.core.localSlot = max(0, slices.IndexFunc(at.owners, func(m int) bool { return m == self || self >= o.N && !view.Alive[m] }))
		p.core.start(0)
		p.open = []putCall{{slot: p.core.localSlot, member: self, hint: p.core.coordinatesAsFallback()}}
		return p
	case "forward":
		view.Self = noMember // this node is none of the members
		f := &timedForward{core: forwardCore{route: at, quorums: write, timeout: o.Timeout, deadline: o.Timeout}}
		f.core.orderCandidates(o.Sloppy && write.pw == 0)
		return f
	case "get":
		return &timedGet{core: getCore{
			route: at, peers: peers, options: o, quorums: read, deadline: o.Timeout, fallbackAfter: 250 * time.Millisecond,
			followUps: &Coordinator{cfg: Config{}.WithDefaults()},
		}}
	}
	t.Fatalf("unknown request %q", line)
	return nil
}

// told puts a step into words, its calls first.
func (p progress) told(calls []string, err error) string {
	if p.responded {
		answer := "answer"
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

type timedPut struct {
	core putCore
	open []putCall // calls without an answer
}

func (p *timedPut) event(what string, member int, now time.Duration) string {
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
	var told []string
	for _, d := range calls {
		owner := p.core.route.writeOwners()[d.slot]
		switch {
		case d.member == noMember:
			told = append(told, fmt.Sprint("missed by ", owner))
			continue
		case d.hint:
			told = append(told, fmt.Sprintf("hint for %d to %d", owner, d.member))
		default:
			told = append(told, fmt.Sprint("to ", d.member))
		}
		p.open = append(p.open, d)
	}
	return s.told(told, s.err)
}

type timedForward struct{ core forwardCore }

func (f *timedForward) event(what string, _ int, now time.Duration) string {
	var s forwardStep
	switch what {
	case "begin":
		s = f.core.tryNextCandidate(now)
	case "tick":
		s = f.core.onTimer(now)
	case "ok":
		s = f.core.onReply(nil, now)
	case "cut":
		s = f.core.onReply(&RefusedError{Reason: Unreachable}, now)
	case "large":
		s = f.core.onReply(&RefusedError{Reason: TooLarge, Text: "too large"}, now)
	default:
		s = f.core.onReply(&RefusedError{Reason: Failed}, now)
	}
	var told []string
	if s.sendTo != noMember {
		told = append(told, fmt.Sprint("ask ", s.sendTo))
	}
	return s.told(told, s.err)
}

type timedGet struct {
	core getCore
	open []getCall
}

func (g *timedGet) event(what string, member int, now time.Duration) string {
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
		case "mended":
			calls, s = g.core.onRepairReply(nil, c, WriteReply{}, now)
		case "missing":
			r.Missing = true
		case "fail":
			r.Err = &RefusedError{Reason: Unreachable}
		case "old":
			r.Object = made(1, "old")
		default:
			r.Object = after(made(1, "old"), 2, "new")
		}
		if what != "mended" {
			if r.Digest = 0; !r.Missing && r.Err == nil {
				r.Digest = r.Object.Digest()
			}
			if c.kind == readDigest {
				r.Object = vclock.Object{}
			}
			calls, s = g.core.onReadReply(nil, c, r, now)
		}
	}
	var told []string
	for _, c := range calls {
		g.open = append(g.open, c)
		told = append(told, fmt.Sprintf("%s %d", [...]string{"digest of", "copy of", "mend"}[c.kind], c.member))
	}
	said := s.told(told, s.err)
	if s.responded && s.err == nil {
		found := cmp.Or(values(s.result.Object), "nothing")
		said = strings.Replace(said, "answer", "answer "+found, 1)
	}
	return said
}
