package admin

import (
	"context"
	"errors"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/monitor/status"
	"cartwheel/ring"
)

// Changes is how operators change who is a member. Its methods may be called by any number of goroutines.
type Changes interface {
	// Progress returns what this node knows of an open change, and who asked it to join. It never blocks.
	Progress() status.Progress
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
	Steer(context.Context, func(*membership.Pace)) error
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
