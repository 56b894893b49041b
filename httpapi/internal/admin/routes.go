package admin

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// addRoutingRoutes adds the routes with which ring-aware clients find the owners of a key.
func (g *Group) addRoutingRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/routes", Handler: g.getRoutes, MembersOnly: true,
		Op: web.OpCluster, Permission: web.AnyToken, Source: web.FromMetadata})
	// A client requests this route before it trusts an address with its token.
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/identity", Handler: g.getIdentity,
		Op: web.OpService, Permission: web.Public})
}

// routesResponse is the response of /cluster/routes.
type routesResponse struct {
	RingVersion uint64        `json:"ring_version"`
	Members     []routeMember `json:"members"`
	Owners      [][]int       `json:"owners"` // by partition, as indices into Members
	// LocalQuorums tells clients to stay with their endpoints, whose zone determines the quorums of some bucket.
	LocalQuorums bool `json:"local_quorums,omitempty"`
}

type routeMember struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	HTTP string `json:"http"`
	Up   bool   `json:"up"`
}

// memberID returns the public identifier of a member of a cluster. It is a hash, so that a caller without a token learns
// neither UUID.
func memberID(current *ring.Ring, uuid string) string {
	sum := sha256.Sum256([]byte(current.Cluster() + "/" + uuid))
	return hex.EncodeToString(sum[:16])
}

// getRoutes serves the owners of each partition at the cluster's default N, in the placement that reads use.
func (g *Group) getRoutes(c *web.Context, _ *http.Request) *web.Error {
	s, current := g.cfg.Node.Status(), g.cfg.Node.Ring()
	if s.NotReady != "" {
		return web.NotReady()
	}
	v := routesResponse{RingVersion: current.Version(), Owners: make([][]int, current.Partitions())}
	next, _ := current.NextReplication()
	isPerZone := current.Replication().PerZone || next.PerZone
	v.LocalQuorums = isPerZone || slices.ContainsFunc(g.cfg.Properties.Set().InUse(), func(b props.Properties) bool {
		return slices.Contains([]props.Quorum{b.R, b.W, b.DW, b.RW}, props.LocalMajority)
	})
	for _, m := range current.Members() {
		now := s.Members[m.UUID]
		member := routeMember{Name: m.Name, ID: memberID(current, m.UUID)}
		if !m.Dead { // The address of a force-removed member may belong to its replacement.
			member.HTTP, member.Up = cmp.Or(now.HTTP, m.HTTP), now.Alive
		}
		v.Members = append(v.Members, member)
	}
	for p := range v.Owners {
		v.Owners[p] = current.ReadOwners(uint16(p), 0)
	}
	c.JSON(http.StatusOK, v)
	return nil
}

// getIdentity serves the identifier under which /cluster/routes lists this node.
func (g *Group) getIdentity(c *web.Context, _ *http.Request) *web.Error {
	current := g.cfg.Node.Ring()
	c.JSON(http.StatusOK, map[string]string{"id": memberID(current, g.cfg.Node.Status().UUID)})
	return nil
}
