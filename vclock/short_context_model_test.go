package vclock

import (
	"fmt"
	"testing"
)

// The model has three replicas and one client, and explores all orders of reads, writes and merges. An oracle tracks
// sets of writes: a replica must show exactly the writes that it knows and that no known write has replaced.

const (
	modelReplicas = 3
	modelSteps    = 7
	modelWrites   = 4
)

// writeSet has one bit for each write.
type writeSet uint8

type contextModel struct {
	objects  [modelReplicas]Object
	knows    [modelReplicas]writeSet
	replaced [modelReplicas]writeSet
	writes   int

	read      Object // the client's last read
	readKnows writeSet

	history string
}

// contextForm decides how a replica treats a short context. fetched is the object of the replica that it has read.
type contextForm struct {
	mergesFirst bool
	refuses     bool // if the dots are missing
	takesClock  bool // the context is completed with the clock of fetched
}

func (m contextModel) merged(from, to int) contextModel {
	m.objects[to], _ = Merge(m.objects[to], m.objects[from])
	m.knows[to] |= m.knows[from]
	m.replaced[to] |= m.replaced[from]
	return m
}

// written returns m after a write whose client has seen the writes in seen.
func (m contextModel) written(at int, context Clock, seen writeSet) contextModel {
	actor := Actor{Run: uint64(at + 1), Epoch: 1}
	w := Write{Context: context, RequestID: RequestID{1, byte(m.writes)}, Value: []byte{byte(m.writes)}}
	m.objects[at] = Record{Actor: actor, Object: m.objects[at]}.Put(w, ContinueActors(actor)).Object

	m.knows[at] |= seen | 1<<m.writes
	m.replaced[at] |= seen
	m.writes++
	return m
}

func (m contextModel) successors(form contextForm) (next []contextModel) {
	add := func(n contextModel, format string, args ...any) {
		n.history += fmt.Sprintf(format+"; ", args...)
		next = append(next, n)
	}

	for at := range modelReplicas {
		reader := m
		reader.read, reader.readKnows = m.objects[at], m.knows[at]
		add(reader, "read %d", at)

		for other := range modelReplicas {
			add(m.merged(other, at), "merge %d into %d", other, at)
		}
		if m.writes == modelWrites {
			continue
		}

		add(m.written(at, nil, 0), "write at %d", at)
		if m.read.Missing() {
			continue
		}
		add(m.written(at, m.read.Context(), m.readKnows), "write at %d with the full context", at)

		for other := range modelReplicas {
			n, context, fetched := m, m.read.ShortContext(), m.objects[other]
			if form.refuses && !fetched.Clock.Descends(context) {
				continue
			}
			if form.mergesFirst {
				n = n.merged(other, at)
			}
			if form.takesClock {
				context = context.Join(fetched.Clock)
			}
			add(n.written(at, context, m.readKnows), "write at %d with the short context, having read %d", at, other)
		}
	}
	return next
}

func (m contextModel) violation() string {
	for at, o := range m.objects {
		var shown writeSet
		for _, s := range o.Siblings {
			shown |= 1 << s.Value[0]
		}

		want := m.knows[at] &^ m.replaced[at]
		switch {
		case want&^shown != 0:
			return "a write is lost"
		case shown != want:
			return "a replaced value is back"
		}
	}
	return ""
}

func (m contextModel) key() string {
	b := []byte{byte(m.writes), byte(m.readKnows)}
	b = m.read.Append(b)
	for at, o := range m.objects {
		b = o.Append(append(b, byte(m.knows[at]), byte(m.replaced[at])))
	}
	return string(b)
}

// exploreContexts returns the violation with the shortest history, if there is one.
func exploreContexts(form contextForm) (violation, history string, states int) {
	visited := map[string]bool{}
	frontier := []contextModel{{}}

	for range modelSteps {
		var next []contextModel
		for _, m := range frontier {
			for _, n := range m.successors(form) {
				if violation := n.violation(); violation != "" {
					return violation, n.history, len(visited)
				}
				if key := n.key(); !visited[key] {
					visited[key] = true
					next = append(next, n)
				}
			}
		}
		frontier = next
	}
	return "", "", len(visited)
}

func TestShortContextsInTheModel(t *testing.T) {
	for name, c := range map[string]struct {
		form contextForm
		want string
	}{
		"merge first, and refuse if dots are missing": {contextForm{mergesFirst: true, refuses: true}, ""},
		"use the context as it is":                    {contextForm{}, "a replaced value is back"},
		"merge first, but never refuse":               {contextForm{mergesFirst: true}, "a replaced value is back"},
		"find the dots, but do not merge":             {contextForm{refuses: true}, "a replaced value is back"},
		"complete it with the current clock":          {contextForm{refuses: true, takesClock: true}, "a write is lost"},
	} {
		violation, history, states := exploreContexts(c.form)
		t.Logf("%s: %d states; %s%s", name, states, history, violation)
		if violation != c.want {
			t.Errorf("%s: the result is %q, want %q", name, violation, c.want)
		}
	}
}
