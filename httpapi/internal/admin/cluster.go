package admin

import (
	"cmp"
	"net/http"
	"runtime"

	"cartwheel/internal/cluster"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

func (g *Group) addClusterRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster", Handler: g.getCluster,
		Op: web.OpCluster, Permission: web.AnyToken, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/explain", Handler: g.getExplain,
		Op: web.OpCluster, Permission: web.ReadQueriedBucket, Query: explainRules})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/latencies", Handler: g.getLatencies,
		Op: web.OpCluster, Permission: web.AnyToken, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/tombstones", Handler: g.getTombstones,
		Op: web.OpCluster, Permission: web.AnyToken, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/reaping", Handler: g.getReaping,
		Op: web.OpCluster, Permission: web.ReadQueriedBucket,
		Query: &web.QueryRules{Request: "this request", Private: true, Names: []string{"type", "bucket", "timeout"}}})
}

// memberView is one member in the response of /cluster.
type memberView struct {
	Name       string  `json:"name"`
	UUID       string  `json:"uuid"`
	Status     string  `json:"status"`
	Alive      bool    `json:"alive"`
	Storage    string  `json:"storage"` // "ok", or "down" if the member's store is read-only
	Calls      string  `json:"calls"`   // "ok", or "open" if the member is unresponsive and its circuit breaker is open
	Zone       string  `json:"zone"`
	Weight     int     `json:"weight"`
	HTTP       string  `json:"http"`
	Peer       string  `json:"peer"`
	Partitions int     `json:"partitions"`                   // the number of partitions that the member owns
	Share      float64 `json:"share"`                        // the member's fraction of all replicas, from 0 to 1
	AllowMult  *bool   `json:"default_allow_mult,omitempty"` // omitted if unknown

	Scheme string      `json:"scheme"` // "http" or "https"
	TLS    *health.TLS `json:"tls,omitempty"`

	ReplacedBy string `json:"replaced_by,omitempty"` // name of the node that is taking the place of this removed member
}

// ClusterResponse is the response of /cluster.
type ClusterResponse struct {
	Cluster     string        `json:"cluster"`
	Node        string        `json:"node"`
	Version     string        `json:"version"`
	Durability  string        `json:"durability"`             // when this node acknowledges a write: "fsync" or "os"
	Cores       int           `json:"cores"`                  // GOMAXPROCS
	MemoryLimit int64         `json:"memory_limit,omitempty"` // in bytes
	RingVersion uint64        `json:"ring_version"`
	Settled     bool          `json:"settled"`
	Ready       bool          `json:"ready"`
	NotReady    string        `json:"not_ready,omitempty"` // the reason if the node is not ready
	Fenced      string        `json:"fenced,omitempty"`    // the reason if this node is in read-only mode
	Partitions  int           `json:"partitions"`
	N           int           `json:"n"`
	PerZone     bool          `json:"per_zone,omitempty"` // every zone has N replicas
	Members     []memberView  `json:"members"`
	Repair      status.Repair `json:"repair"`
	Reaping     reap.Status   `json:"reaping,omitzero"` // for this node only

	Versions *health.Versions `json:"versions,omitempty"`
	Risks    []health.Finding `json:"risks,omitzero"`

	Verdict health.Summary `json:"verdict"`
}

const noMembersWarning = "This node has not joined a cluster yet, so it does not know the members."

// getCluster serves the ring, the members and the cluster's health, as this node sees them.
func (g *Group) getCluster(c *web.Context, r *http.Request) *web.Error {
	s, current := g.cfg.Node.Status(), g.cfg.Node.Ring()
	v := ClusterResponse{
		Node: s.Name, Version: g.cfg.Version, Durability: g.cfg.Durability, Cores: runtime.GOMAXPROCS(0), MemoryLimit: g.cfg.Memory,
		NotReady: s.NotReady, Fenced: s.Fenced, Members: []memberView{}, Repair: g.cfg.Node.Repair().ForDisplay(current),
		Verdict: g.cfg.Node.Verdict(r.Context()),
	}
	if g.cfg.Reaper != nil {
		v.Reaping = g.cfg.Reaper.Status()
	}
	v.Versions = v.Verdict.Versions
	v.Risks = health.RisksWithKeys(v.Verdict, func(typ, bucket string) bool {
		token := c.RestrictedToken()
		return token == nil || token.Allows(auth.Read, typ, bucket)
	})
	if current == nil {
		c.MarkIsolated(noMembersWarning)
		c.JSON(http.StatusOK, v)
		return nil
	}
	v.Cluster, v.RingVersion, v.Partitions, v.N = current.Cluster(), current.Version(), current.Partitions(), current.N()
	v.PerZone = current.Replication().PerZone
	v.Settled, v.Ready = s.Settled && current.Settled(), g.notReadyReason(s) == ""
	if !seesMajority(current, s) {
		c.MarkIsolated("This node does not reach a majority of the members. Before you replace a member, check that it is really down, " +
			"and not behind a network partition.")
	}
	all := float64(current.Partitions() * current.EffectiveN(0))
	replacedBy := map[string]string{}
	for _, m := range current.Members() {
		if old := current.Predecessor(m); old != nil {
			replacedBy[old.UUID] = m.Name
		}
	}
	for i, m := range current.Members() {
		owned, now := current.Replicas(i), s.Members[m.UUID]
		storage, calls := "ok", "ok"
		if now.StorageDown {
			storage = "down"
		}
		if now.Silent {
			calls = "open"
		}
		v.Members = append(v.Members, memberView{
			Name: m.Name, UUID: m.UUID, Status: memberStatus(m), Alive: now.Alive, Storage: storage, Calls: calls, Zone: m.Zone, Weight: m.Weight,
			HTTP: cmp.Or(now.HTTP, m.HTTP), Peer: cmp.Or(now.Peer, m.Peer), Partitions: owned, Share: float64(owned) / all, AllowMult: now.AllowMult,
			TLS: v.Verdict.TLS[m.Name], Scheme: schemeOf(v.Verdict.TLS[m.Name], v.Verdict.TLS[s.Name], r.TLS != nil),
			ReplacedBy: replacedBy[m.UUID],
		})
	}
	c.JSON(http.StatusOK, v)
	return nil
}

// seesMajority reports whether s shows a majority of the members as up and responding. It sends no probes, so that it agrees
// with the list of members in the same response.
func seesMajority(current *ring.Ring, s status.Snapshot) bool {
	members, up := 0, 0
	for _, m := range current.Members() {
		if !cluster.CountsForMajority(m) {
			continue
		}
		members++
		if now := s.Members[m.UUID]; m.UUID == s.UUID || now.Alive && !now.Silent {
			up++
		}
	}
	return 2*up > members
}

// schemeOf returns the URL scheme with which a client should contact a member. If the member
// accepts both schemes, the client keeps its current one. A member whose TLS mode is unknown is
// assumed to require TLS if the local node does.
func schemeOf(member, local *health.TLS, requestUsesTLS bool) string {
	is := func(t *health.TLS, mode string) bool { return t != nil && t.Mode == mode }
	if is(member, "require") || is(member, "prefer") && requestUsesTLS || member == nil && is(local, "require") {
		return "https"
	}
	return "http"
}
