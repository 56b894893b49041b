package status

import (
	"context"
	"time"

	"cartwheel/ring"
)

// NodeList is the response of /cluster/nodes.
type NodeList struct {
	Now   float64      `json:"now"` // Unix seconds
	Nodes []NodeStatus `json:"nodes"`
}

// NodeStatus is the last description that a member has sent of itself.
type NodeStatus struct {
	Name       string   `json:"name"`
	Responsive bool     `json:"answers"` // the member responded to the last request
	LastSeen   *float64 `json:"seen"`    // the time of the description in Unix seconds, or nil if there is none
	NodeInfo
	Change *Progress `json:"-"` // nil if the member has not reported on membership changes
}

// Nodes returns the status of each member of r, in the ring's order. It blocks for up to a second if
// a member hangs. The entries share data with the cache, so the caller must not modify them.
func (c *Collector) Nodes(ctx context.Context, r *ring.Ring) NodeList {
	list := NodeList{Nodes: []NodeStatus{}}
	c.withStatuses(ctx, r, func(members []*cachedStatus) {
		for _, m := range members {
			node := NodeStatus{Name: m.name, Responsive: m.responsive, NodeInfo: m.Info, Change: m.Change}
			if !m.receivedAt.IsZero() {
				node.LastSeen = new(millisToSeconds(m.receivedAt.UnixMilli()))
			}
			list.Nodes = append(list.Nodes, node)
		}
	})
	list.Now = millisToSeconds(time.Now().UnixMilli())
	return list
}

func millisToSeconds(millis int64) float64 { return float64(millis) / 1000 }
