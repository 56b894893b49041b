package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"cartwheel/internal/cluster"
)

// gate is a member that has responded to a greeting, and that this node can ask for admission.
type gate struct{ addr, uuid, cluster string }

// join asks these members once to take this node into their ring. It is in it when the answer to a hello says
// so.
func (f *Former) join(ctx context.Context, members []gate) error {
	f.lock()
	f.state.metCluster = true
	f.mu.Unlock()
	var gates []string
	asked := map[string]bool{}
	for _, m := range members {
		// Both clusters would admit this node.
		if m.cluster != members[0].cluster {
			why := fmt.Sprintf("--join leads to two different clusters, at %s and %s; "+
				"stop the node that does not belong there, or list only members of one cluster in --join", members[0].addr, m.addr)
			if f.waits(why) {
				f.cfg.Logger.Warn("waiting to join the cluster", "why", why)
			}
			return nil
		}
		if !asked[m.uuid] {
			asked[m.uuid], gates = true, append(gates, m.addr)
		}
	}
	j := f.joiner()
	needsOrder := f.nameTaken && j.Replace == ""
	j.Staged = j.Staged || needsOrder
	why, old := "", 0
	for i, a := range f.askAll(ctx, gates, joinEndpoint, j) {
		var said joinAnswer
		if a.err == nil {
			a.err = json.Unmarshal(a.data, &said)
		}
		if said.MemberUp {
			f.cancelOrder()
		}
		switch {
		case cluster.IsUnknownKind(a.err), errors.Is(a.err, cluster.ErrRefused): // all others answer this question whoever asks
			old++
		case a.err != nil:
			why = fmt.Sprintf("the join request to the member at %s failed: %v", gates[i], a.err)
		case said.Refused != "" && needsOrder: // older members do not let such a node wait
			old++
		case said.Refused != "":
			return fmt.Errorf("%w: %.1000s", ErrJoinRefused, said.Refused)
		case said.Waits != "":
			why = fmt.Sprintf("the cluster has not admitted this node yet: %.1000s", said.Waits)
		}
	}
	if needsOrder {
		if old == len(gates) {
			return ErrNameTaken
		}
		if why := nameTakenAdvice(j.Node.Name); f.waits(why) {
			f.cfg.Logger.Warn("waiting for an operator", "why", why)
		}
		return nil
	}
	if old == len(gates) {
		return fmt.Errorf("%w; the node at %s runs an older version that cannot add members, so upgrade the cluster first", ErrNotMember, gates[0])
	}
	if why != "" && f.waits(why) {
		f.cfg.Logger.Info("waiting to join the cluster", "why", why)
	}
	return nil
}

// joiner returns what this node says of itself.
func (f *Former) joiner() joiner {
	f.lock()
	j := joiner{Node: f.cfg.Self, Replace: f.state.replace, Staged: f.cfg.Staged && f.state.ordered.IsZero()}
	f.mu.Unlock()
	if f.cfg.Disk != nil {
		if room := f.cfg.Disk().Room; room >= 0 {
			j.Room = &room
		}
	}
	return j
}
