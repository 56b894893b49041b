package httpapi

import (
	"cmp"
	"net/http"
	"runtime"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/repair/reap"
)

// clusterRoutes are what people and programs ask about the cluster.
func (a *API) clusterRoutes(r *routes) {
	r.add(http.MethodGet, "/cluster", opCluster, anyToken, a.getCluster)
	r.add(http.MethodGet, "/cluster/explain", opCluster, readQueried, a.getExplain)
	r.add(http.MethodGet, "/cluster/latencies", opCluster, anyToken, a.getLatencies)
	r.add(http.MethodGet, "/cluster/tombstones", opCluster, anyToken, a.getTombstones)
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

// clusterView is the answer of /cluster.
type clusterView struct {
	Cluster     string       `json:"cluster"`
	Node        string       `json:"node"`
	Version     string       `json:"version"`
	Durability  string       `json:"durability"`             // when a write of this node counts: "fsync" or "os"
	Cores       int          `json:"cores"`                  // processors that this node's process may use at once
	MemoryLimit int64        `json:"memory_limit,omitempty"` // bytes that it may take
	RingVersion uint64       `json:"ring_version"`
	Settled     bool         `json:"settled"`
	Ready       bool         `json:"ready"`
	NotReady    string       `json:"not_ready,omitempty"` // why not
	Fenced      string       `json:"fenced,omitempty"`    // why the store of this node takes no writes
	Partitions  int          `json:"partitions"`
	N           int          `json:"n"`
	Members     []memberView `json:"members"`
	Repair      Repair       `json:"repair"`
	Reaping     reap.Status  `json:"reaping,omitzero"` // of this node

	Versions *health.Versions `json:"versions,omitempty"`
	Risks    []health.Finding `json:"risks,omitzero"`

	Verdict health.Verdict `json:"verdict"`
}

// getCluster shows the ring and its members as this node sees them.
func (a *API) getCluster(x *exchange, r *http.Request) *failure {
	s, present := a.cfg.Node.Status(), a.cfg.Node.Ring()
	v := clusterView{
		Node: s.Name, Version: a.cfg.Version, Durability: a.cfg.Durability, Cores: runtime.GOMAXPROCS(0), MemoryLimit: a.cfg.Memory,
		NotReady: s.NotReady, Fenced: s.Fenced, Members: []memberView{}, Repair: a.cfg.Node.Repair().ForDisplay(present),
		Verdict: a.cfg.Node.Verdict(r.Context()),
	}
	if a.cfg.Reaper != nil {
		v.Reaping = a.cfg.Reaper.Status()
	}
	v.Versions, v.Risks = v.Verdict.Versions, v.Verdict.Risks
	if present == nil {
		x.json(http.StatusOK, v)
		return nil
	}
	v.Cluster, v.RingVersion, v.Partitions, v.N = present.Cluster(), present.Version(), present.Partitions(), present.N()
	v.Settled, v.Ready = s.Settled && present.Settled(), a.notReady(s) == ""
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
	x.json(http.StatusOK, v)
	return nil
}
