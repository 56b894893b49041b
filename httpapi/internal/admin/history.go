package admin

import (
	"cmp"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"cartwheel/internal/server/web"
)

// RingResponse is the response of /cluster/ring.
type RingResponse struct {
	Cluster string   `json:"cluster"`
	Version uint64   `json:"ring_version"`
	N       int      `json:"n"` // the effective number of replicas, which the cluster's size may limit
	Members []string `json:"members"`
	Owners  [][]int  `json:"owners"` // by partition: indexes into Members, in preference order
}

// getRing serves the ring's version, its members, and the owners of each partition for the default
// n_val.
func (g *Group) getRing(c *web.Context, _ *http.Request) *web.Error {
	r := g.cfg.Node.Ring()
	v := RingResponse{Cluster: r.Cluster(), Version: r.Version(), N: r.EffectiveN(0), Members: []string{}, Owners: make([][]int, r.Partitions())}
	for _, m := range r.Members() {
		v.Members = append(v.Members, m.Name)
	}
	for p := range v.Owners {
		v.Owners[p] = r.Preference(uint16(p))[:v.N]
	}
	c.JSON(http.StatusOK, v)
	return nil
}

// getNodes serves each member's last description of itself.
func (g *Group) getNodes(c *web.Context, r *http.Request) *web.Error {
	current := g.cfg.Node.Ring()
	c.JSON(http.StatusOK, g.cfg.Collector.Nodes(r.Context(), current))
	return nil
}

// getHistory serves the members' recent time series and events. With ?since=T, where T is a time from
// an earlier response, it returns only the newer entries.
func (g *Group) getHistory(c *web.Context, r *http.Request) *web.Error {
	current := g.cfg.Node.Ring()
	q, err := url.ParseQuery(r.URL.RawQuery)
	since, notNumber := strconv.ParseFloat(cmp.Or(q.Get("since"), "0"), 64)
	if err != nil || notNumber != nil || math.IsNaN(since) {
		return web.BadRequest(web.BadParameter, "since must be a time in Unix seconds, such as the value of \"now\" in an earlier response")
	}
	c.JSON(http.StatusOK, g.cfg.Collector.History(r.Context(), current, since))
	return nil
}
