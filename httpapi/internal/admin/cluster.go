package admin

import (
	"cmp"
	"net/http"
	"runtime"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/server/web"
)

// clusterRoutes are what people and programs ask about the cluster.
func (g *Group) clusterRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster", Handler: g.getCluster,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/explain", Handler: g.getExplain,
		Op: web.OpCluster, Permission: web.ReadQueriedBucket, Query: explainRules})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/latencies", Handler: g.getLatencies,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/tombstones", Handler: g.getTombstones,
		Op: web.OpCluster, Permission: web.AnyToken})
}

// memberView is a member as /cluster shows it.
type memberView struct {
	Name       string  `json:"name"`
	UUID       string  `json:"uuid"`
	Status     string  `json:"status"`
	Alive      bool    `json:"alive"`
	Storage    string  `json:"storage"` // "ok", or "down" if its store takes no writes
	Calls      string  `json:"calls"`   // "ok", or "open" while this node sends it nothing as it did not answer
	Zone       string  `json:"zone"`
	Weight     int     `json:"weight"`
	HTTP       string  `json:"http"`
	Peer       string  `json:"peer"`
	Partitions int     `json:"partitions"`                   // replicas of partitions owned
	Share      float64 `json:"share"`                        // of all replicas, 0 to 1
	AllowMult  *bool   `json:"default_allow_mult,omitempty"` // left out if it is not known

	Scheme string      `json:"scheme"` // of HTTP
	TLS    *health.TLS `json:"tls,omitempty"`

	ReplacedBy string `json:"replaced_by,omitempty"` // name of the node that is taking the place of this removed member
}

// ClusterResponse is the answer of /cluster.
type ClusterResponse struct {
	Cluster     string        `json:"cluster"`
	Node        string        `json:"node"`
	Version     string        `json:"version"`
	Durability  string        `json:"durability"`             // when a write of this node counts: "fsync" or "os"
	Cores       int           `json:"cores"`                  // processors that this node's process may use at once
	MemoryLimit int64         `json:"memory_limit,omitempty"` // bytes that it may take
	RingVersion uint64        `json:"ring_version"`
	Settled     bool          `json:"settled"`
	Ready       bool          `json:"ready"`
	NotReady    string        `json:"not_ready,omitempty"` // why not
	Fenced      string        `json:"fenced,omitempty"`    // why the store of this node takes no writes
	Partitions  int           `json:"partitions"`
	N           int           `json:"n"`
	Members     []memberView  `json:"members"`
	Repair      status.Repair `json:"repair"`
	Reaping     reap.Status   `json:"reaping,omitzero"` // of this node

	Versions *health.Versions `json:"versions,omitempty"`
	Risks    []health.Finding `json:"risks,omitzero"`

	Verdict health.Verdict `json:"verdict"`
}

// getCluster shows the ring and its members as this node sees them.
func (g *Group) getCluster(c *web.Context, r *http.Request) *web.Error {
	s, present := g.cfg.Node.Status(), g.cfg.Node.Ring()
	v := ClusterResponse{
		Node: s.Name, Version: g.cfg.Version, Durability: g.cfg.Durability, Cores: runtime.GOMAXPROCS(0), MemoryLimit: g.cfg.Memory,
		NotReady: s.NotReady, Fenced: s.Fenced, Members: []memberView{}, Repair: g.cfg.Node.Repair().ForDisplay(present),
		Verdict: g.cfg.Node.Verdict(r.Context()),
	}
	if g.cfg.Reaper != nil {
		v.Reaping = g.cfg.Reaper.Status()
	}
	v.Versions, v.Risks = v.Verdict.Versions, v.Verdict.Risks
	if present == nil {
		c.JSON(http.StatusOK, v)
		return nil
	}
	v.Cluster, v.RingVersion, v.Partitions, v.N = present.Cluster(), present.Version(), present.Partitions(), present.N()
	v.Settled, v.Ready = s.Settled && present.Settled(), g.notReady(s) == ""
	all := float64(present.Partitions() * present.EffectiveN(0))
	replacedBy := map[string]string{}
	for _, m := range present.Members() {
		if old := present.Predecessor(m); old != nil {
			replacedBy[old.UUID] = m.Name
		}
	}
	for i, m := range present.Members() {
		owned, now := present.Replicas(i), s.Members[m.UUID]
		storage, calls := "ok", "ok"
		if now.StorageDown {
			storage = "down"
		}
		if now.Silent {
			calls = "open"
		}
		v.Members = append(v.Members, memberView{
			Name: m.Name, UUID: m.UUID, Status: statusOf(m), Alive: now.Alive, Storage: storage, Calls: calls, Zone: m.Zone, Weight: m.Weight,
			HTTP: cmp.Or(now.HTTP, m.HTTP), Peer: cmp.Or(now.Peer, m.Peer), Partitions: owned, Share: float64(owned) / all, AllowMult: now.AllowMult,
			TLS: v.Verdict.TLS[m.Name], Scheme: schemeOf(v.Verdict.TLS[m.Name], v.Verdict.TLS[s.Name], r.TLS != nil),
			ReplacedBy: replacedBy[m.UUID],
		})
	}
	c.JSON(http.StatusOK, v)
	return nil
}

// schemeOf returns how a client reaches a member. A member that takes both gets the scheme with which the client came.
// own is of this node: where that requires TLS, a member that says nothing has TLS too.
func schemeOf(member, own *health.TLS, cameWithTLS bool) string {
	is := func(t *health.TLS, mode string) bool { return t != nil && t.Mode == mode }
	if is(member, "require") || is(member, "prefer") && cameWithTLS || member == nil && is(own, "require") {
		return "https"
	}
	return "http"
}
