package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// Work counts what nodes did to bring copies together.
type Work struct {
	Hints            uint64 // sent to fallbacks for owners that were away
	Repairs          uint64 // objects sent to stale replicas by reads
	Reaped, SetAside uint64 // records
}

func (w *Work) add(v Work) {
	w.Hints += v.Hints
	w.Repairs += v.Repairs
	w.Reaped += v.Reaped
	w.SetAside += v.SetAside
}

// sure reports whether every node votes in all its partitions.
func (c *Cluster) sure() bool {
	for _, i := range c.up() {
		if n, _ := c.running(i); n == nil || unsure(n) {
			return false
		}
	}
	return true
}

// allKeys returns the keys that clients write, and the anchors.
func allKeys() (list []ring.Key) {
	for i := range max(keys, mortalKeys) {
		list = append(list, keyOf(i))
	}
	for i := range namedKeys {
		list = append(list, namedKeyOf(i))
	}
	for _, name := range anchorKeys() {
		list = append(list, anchorOf(name))
	}
	return list
}

// seen is an object with the ids that the history has.
func seen(key ring.Key, o vclock.Object) vclock.Object {
	if key.Key[0] == namedKeyOf(0).Key[0] {
		return byName(o)
	}
	return o
}

// rest is for how long a cluster that has converged is watched whether it stays so.
const rest = 5 * time.Second

// settle waits, without reading, until nobody has anything left to do and all owners of every key
// have the same object, and then that this stays so. It returns the objects, or nil.
func (c *Cluster) settle(h *History) map[ring.Key]vclock.Object {
	var final map[ring.Key]vclock.Object
	why := ""
	for range 3 { // gossip may still bring the word that a member is gone which came back long ago
		if !c.await("convergence", func() bool { final, why = c.whole(h); return why == "" }) {
			c.t.Errorf("not converged: %s", why)
			return nil
		}
		time.Sleep(rest)
		if _, why = c.whole(h); why == "" {
			return final
		}
	}
	c.t.Errorf("%v after it had converged, without any request: %s", rest, why)
	return final
}

// whole returns the object of each key if all is as it should be, else what is not.
func (c *Cluster) whole(h *History) (_ map[ring.Key]vclock.Object, why string) {
	var missing []string
	for _, i := range c.up() {
		n, _ := c.running(i)
		if n == nil {
			return nil, c.machines[i].name + " is down"
		}
		if todo := unfinished(n); todo != "" {
			missing = append(missing, c.machines[i].name+": "+todo)
		}
	}
	if missing != nil {
		return nil, strings.Join(missing, "; ")
	}
	if why := c.unsettled(); why != "" {
		return nil, why
	}
	n, _ := c.running(c.up()[0])
	final := map[ring.Key]vclock.Object{}
	for _, key := range allKeys() {
		copies, err := n.Coordinator().Explain(context.Background(), key, c.plan.copies(key))
		if err != nil {
			return nil, fmt.Sprintf("explain %s: %v", key.Key, err)
		}
		if want := min(c.plan.copies(key), len(c.up())); len(copies) != want {
			return nil, fmt.Sprintf("key %s has %d copies, not %d", key.Key, len(copies), want)
		}
		for _, cp := range copies {
			if cp.Err != nil {
				return nil, fmt.Sprintf("explain %s: member %d: %v", key.Key, cp.Member, cp.Err)
			}
			h.observe(key, seen(key, cp.Object))
			if !cp.Object.Equal(copies[0].Object) {
				return nil, fmt.Sprintf("key %s: owners %d and %d differ:\n%+v\n%+v", key.Key, copies[0].Member, cp.Member,
					copies[0].Object.Clock, cp.Object.Clock)
			}
		}
		if why := c.plan.unreaped(key, copies[0].Object); why != "" {
			return nil, fmt.Sprintf("%s: %+v", why, n.Reaping())
		}
		final[key] = seen(key, copies[0].Object)
	}
	return final, ""
}
