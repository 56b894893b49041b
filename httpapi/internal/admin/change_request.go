package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"cartwheel/internal/base/stabletext"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// maxAdminBodyBytes limits the JSON body of an admin request. It is enough for the names of a
// thousand members.
const maxAdminBodyBytes = 128 << 10

// changeRequest is the body of POST /cluster/change. It identifies nodes by name or UUID.
type changeRequest struct {
	Join     []string          `json:"join"`   // nodes that are waiting to join
	Leave    []string          `json:"leave"`  // members that hand off their data and then leave
	Remove   []string          `json:"remove"` // dead members to force-remove
	Weight   map[string]int    `json:"weight"`
	Zone     map[string]string `json:"zone"`
	N        *int              `json:"n"`          // the cluster's new N
	NPerZone *int              `json:"n_per_zone"` // the same, but counted in each zone
	Plan     bool              `json:"plan"`       // only return the plan
	Force    bool              `json:"force"`      // start the change even if its plan has reasons to refuse it
}

// readAdminBody reads a request body of at most maxAdminBodyBytes.
func readAdminBody(c *web.Context, r *http.Request) ([]byte, *web.Error) {
	body, err := web.ReadBody(c, r, maxAdminBodyBytes)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, web.BadRequest(web.BadBody, fmt.Sprintf("the request body is larger than the limit of %d bytes", maxAdminBodyBytes))
	}
	if err != nil {
		return nil, c.BodyError(err)
	}
	return body, nil
}

// readChangeRequest reads and decodes the body of a membership change, and rejects unknown fields.
func readChangeRequest(c *web.Context, r *http.Request) (w changeRequest, e *web.Error) {
	body, e := readAdminBody(c, r)
	if e != nil {
		return w, e
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(&w)
	if err == nil && d.Decode(&struct{}{}) != io.EOF {
		err = errors.New("unexpected data after the JSON object")
	}
	if err != nil {
		return w, web.Errorf(http.StatusBadRequest, web.BadBody, `the body must be a membership change such as {"leave": ["n3"], "plan": true}: %.200s`, err)
	}
	return w, nil
}

// toChange resolves the names in the request against the members of doc and the waiting nodes. If a
// joining node replaces a member, the change also force-removes that member. toChange fails if a
// name is unknown or repeated, or if the change is empty.
func (w changeRequest) toChange(doc ring.Document, waiting []ring.Member) (c ring.Change, err error) {
	seen := map[string]bool{}
	// find looks up a node by name or UUID. Each node may occur only once in a change.
	find := func(members []ring.Member, kind, name string) (ring.Member, error) {
		i := slices.IndexFunc(members, func(m ring.Member) bool { return m.Name == name || m.UUID == name })
		switch {
		case i < 0:
			return ring.Member{}, fmt.Errorf("there is no %s named %.80q", kind, name)
		case seen[members[i].UUID]:
			return ring.Member{}, fmt.Errorf("%s %.80q is listed twice", kind, name)
		}
		seen[members[i].UUID] = true
		return members[i], nil
	}
	for _, group := range []struct {
		names []string
		take  func(ring.Member)
	}{
		{w.Leave, func(m ring.Member) { c.Leave = append(c.Leave, m.UUID) }},
		{w.Remove, func(m ring.Member) { c.Dead = append(c.Dead, m.UUID) }},
	} {
		for _, name := range group.names {
			m, err := find(doc.Members, "member", name)
			if err != nil {
				return c, err
			}
			group.take(m)
		}
	}
	for _, name := range w.Join {
		m, err := find(waiting, "waiting node", name)
		if err != nil {
			return c, err
		}
		c.Join = append(c.Join, m)
		// If the node replaces a member, the same change force-removes that member.
		if old, err := find(doc.Members, "member", m.Tokens); m.Tokens != "" && err == nil {
			c.Dead = append(c.Dead, old.UUID)
		}
	}
	for _, m := range c.Join {
		if _, ok := w.Zone[m.Name]; ok {
			return c, fmt.Errorf("%s is not a member yet; to change its zone, restart it with another --zone", m.Name)
		}
	}
	if c.Place, err = w.newPlacements(find, doc.Members); err != nil {
		return c, err
	}
	if c.Replication, err = w.newReplication(); err != nil {
		return c, err
	}
	empty := errors.New("the membership change is empty: set at least one of join, leave, remove, weight, zone, n and n_per_zone")
	if c.Replication == doc.CurrentReplication() && c.Replication == doc.FinalReplication() {
		c.Replication, empty = ring.Replication{}, fmt.Errorf("the cluster already has %v", c.Replication)
	}
	if !c.MovesData() && len(c.Dead) == 0 {
		return c, empty
	}
	return c, nil
}

// newReplication returns the N that the request sets, or zero.
func (w changeRequest) newReplication() (ring.Replication, error) {
	switch n := cmp.Or(w.N, w.NPerZone); {
	case n == nil:
		return ring.Replication{}, nil
	case w.N != nil && w.NPerZone != nil:
		return ring.Replication{}, errors.New("set either n or n_per_zone, but not both")
	case *n < 1:
		return ring.Replication{}, fmt.Errorf("the number of replicas must be at least 1, not %d", *n)
	default:
		return ring.Replication{N: *n, PerZone: w.NPerZone != nil}, nil
	}
}

// newPlacements returns the new weight and zone of each member for which the request sets either,
// by UUID. It fails if find rejects a name, if a weight is 0, or if a zone is unprintable.
func (w changeRequest) newPlacements(find func([]ring.Member, string, string) (ring.Member, error), members []ring.Member) (map[string]ring.Place, error) {
	places := map[string]ring.Place{}
	names := slices.Concat(slices.Collect(maps.Keys(w.Weight)), slices.Collect(maps.Keys(w.Zone)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		m, err := find(members, "member", name)
		if err != nil {
			return nil, err
		}
		place := ring.Place{Weight: m.Weight, Zone: m.Zone}
		if weight, ok := w.Weight[name]; ok {
			if weight == 0 { // In a ring document, a weight of 0 would mean no change.
				return nil, fmt.Errorf("the weight of %s must be 1 to 100, not 0; to move all data off a node, use \"cartwheel cluster leave\"", m.Name)
			}
			place.Weight = weight
		}
		if zone, ok := w.Zone[name]; ok {
			if strings.ContainsFunc(zone, func(r rune) bool { return !stabletext.IsPrint(r) }) {
				return nil, fmt.Errorf("the zone %+.80q contains an unprintable character", zone)
			}
			place.Zone = zone
		}
		places[m.UUID] = place
	}
	return places, nil
}
