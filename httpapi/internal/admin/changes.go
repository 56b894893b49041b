package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"cartwheel/ring"
)

// Changes is how operators change who is a member. Its methods may be called by any number of goroutines.
type Changes interface {
	// Progress returns what this node knows of an open change, and who asked it to join. It never blocks.
	Progress() Progress
	// Sizes returns the mean bytes of an object and of a partition, 0 if they are not known. It reads objects, for a second
	// at most.
	Sizes() (object, partition float64)
	// RemovalRisk says what may be lost if these members are force-removed, or returns "". It never blocks.
	RemovalRisk(r *ring.Ring, uuids []string) string
	// Begin begins a change that [ring.Document.Begin] has accepted for the present document. While one is open it is
	// asked to give members up, and nothing else. It returns nil when the members have agreed on it, and ErrChangeOpen if
	// they agreed on another one first. Any other error says why the change cannot begin now, such as a member that does
	// not answer: the operator reads its text. It gives up when the context ends. Without force it returns a
	// [DataAtRiskError] if acknowledged writes could be lost. With force, lost members are removed even where no
	// majority is left.
	Begin(ctx context.Context, change ring.Change, force bool) error
	// Cancel gives the open change up. It returns nil when the members have agreed on that, ErrTooLate if reads rely on
	// the next owners by then. Any other error says why it cannot be given up now.
	Cancel(context.Context) error
	// Replace tells a waiting node to replace the named member, and returns when the node has accepted that. It returns a
	// [ReplaceRefusedError] if the member is up or the node cannot take its place.
	Replace(ctx context.Context, node ring.Member, member string) error
	// Steer changes what members may copy. All that answer go by it when it returns, and the others when they are back.
	Steer(context.Context, func(*Pace)) error
}

// Errors of [Changes], to be matched with errors.Is.
var (
	ErrChangeOpen = errors.New("another membership change is in progress")
	ErrTooLate    = errors.New("the membership change can no longer be cancelled, because reads already use the new owners")
)

// DataAtRiskError is the refusal of a change that could lose acknowledged writes. The text says what is at risk.
type DataAtRiskError string

func (e DataAtRiskError) Error() string { return string(e) }

// ReplaceRefusedError explains why a waiting node cannot replace a member.
type ReplaceRefusedError string

func (e ReplaceRefusedError) Error() string { return string(e) }

// Progress is what one node knows of an open change. Whichever node is asked tells what all of them know together.
type Progress struct {
	Waits   string           `json:"waits"`          // for what the change, or the next one, waits: the sentence that the members act on; "" for nothing, or if another member acts
	Left    int              `json:"left"`           // partitions that this node has yet to copy; -1: not known
	Waiting []ring.Member    `json:"waiting"`        // who asked this node to join and is no member yet; one with Tokens takes the place of that member
	Room    map[string]int64 `json:"room,omitempty"` // bytes that the disks of Waiting have for data, by uuid, as far as that is known
	Pace    Pace             `json:"-"`
	Since   time.Time        `json:"-"` // when this node got the present document; zero: not known

	Staged     []string `json:"staged,omitempty"`      // UUIDs of the waiting nodes that an operator must add with a change
	NameTaken  []string `json:"name_taken,omitempty"`  // UUIDs of the waiting nodes that have a member's name, and can only replace it
	CanReplace bool     `json:"can_replace,omitempty"` // false for older versions, which also lack the two fields above
}

// progress returns what the members know together.
func (g *Group) progress(ctx context.Context, present *ring.Ring) Progress {
	own := g.cfg.Changes.Progress()
	all := Progress{Room: map[string]int64{}, Pace: own.Pace, Since: own.Since, CanReplace: true}
	g.listen(ctx, present, func(members []*heard) {
		for i, m := range members {
			switch told := m.Change; {
			case present.Members()[i].Dead:
			case !m.answers || told == nil:
				all.Left = -1
			default:
				all.add(*told)
			}
		}
	})
	// Who has become a member meanwhile waits no more.
	all.Waiting = slices.DeleteFunc(all.Waiting, func(w ring.Member) bool { _, member := present.Index(w.UUID); return member })
	return all
}

// add adds what another member knows.
func (p *Progress) add(other Progress) {
	p.Waits = cmp.Or(p.Waits, other.Waits)
	if p.Left >= 0 && other.Left >= 0 {
		p.Left += other.Left
	} else {
		p.Left = -1
	}
	for _, w := range other.Waiting {
		if !slices.ContainsFunc(p.Waiting, func(m ring.Member) bool { return m.UUID == w.UUID }) {
			p.Waiting = append(p.Waiting, w)
		}
	}
	maps.Copy(p.Room, other.Room)
	p.Staged, p.NameTaken = append(p.Staged, other.Staged...), append(p.NameTaken, other.NameTaken...)
	p.CanReplace = p.CanReplace && other.CanReplace
}

// needs returns what an operator must do for a waiting node, or "" if older members leave that unknown.
func (p *Progress) needs(uuid string) string {
	switch {
	case slices.Contains(p.NameTaken, uuid):
		return "replace"
	case slices.Contains(p.Staged, uuid):
		return "commit"
	case p.CanReplace:
		return "nothing"
	}
	return ""
}
