package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"

	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// maxWishBytes bounds the body of a change: room for the names of a thousand members.
const maxWishBytes = 128 << 10

// wish is a change in the words of an operator, who calls members by their names or uuids.
type wish struct {
	Join   []string          `json:"join"`   // of the nodes that wait for it
	Leave  []string          `json:"leave"`  // they hand over what they have
	Remove []string          `json:"remove"` // they are dead for ever, and nobody waits for them
	Weight map[string]int    `json:"weight"`
	Zone   map[string]string `json:"zone"`
	Plan   bool              `json:"plan"`  // only say what would happen
	Force  bool              `json:"force"` // begin also what is refused otherwise, see [forecast.Forecast]
}

// readWanted reads the body of what an operator wants.
func readWanted(c *web.Context, r *http.Request) ([]byte, *web.Error) {
	body, err := web.ReadBody(c, r, maxWishBytes)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, web.BadRequest(web.BadBody, fmt.Sprintf("the request body is larger than the limit of %d bytes", maxWishBytes))
	}
	if err != nil {
		return nil, c.BodyError(err)
	}
	return body, nil
}

// readWish reads the body of a change.
func readWish(c *web.Context, r *http.Request) (w wish, e *web.Error) {
	body, e := readWanted(c, r)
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
		return w, web.BadRequest(web.BadBody, `the body must be a membership change such as {"leave": ["n3"], "plan": true}: `+err.Error())
	}
	return w, nil
}

// change turns the names into members. waiting are the nodes that want to join.
func (w wish) change(doc ring.Document, waiting []ring.Member) (c ring.Change, err error) {
	seen := map[string]bool{}
	// find returns the one of members that is called so. Nobody can leave and be removed at once, or twice.
	find := func(members []ring.Member, who, name string) (ring.Member, error) {
		i := slices.IndexFunc(members, func(m ring.Member) bool { return m.Name == name || m.UUID == name })
		switch {
		case i < 0:
			return ring.Member{}, fmt.Errorf("there is no %s named %.80q", who, name)
		case seen[members[i].UUID]:
			return ring.Member{}, fmt.Errorf("%s %.80q is listed twice", who, name)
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
		// Who is replaced goes with the same change.
		if old, err := find(doc.Members, "member", m.Tokens); m.Tokens != "" && err == nil {
			c.Dead = append(c.Dead, old.UUID)
		}
	}
	if c.Place, err = w.places(find, doc.Members); err != nil {
		return c, err
	}
	if len(c.Join)+len(c.Leave)+len(c.Dead)+len(c.Place) == 0 {
		return c, errors.New("the membership change is empty: set at least one of join, leave, remove, weight and zone")
	}
	return c, nil
}

// places returns the new weights and zones.
func (w wish) places(find func([]ring.Member, string, string) (ring.Member, error), members []ring.Member) (map[string]ring.Place, error) {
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
			if weight == 0 { // in a document that would mean no change
				return nil, fmt.Errorf("the weight of %s must be 1 to 100, not 0; to move all data off a node, let it leave the cluster", m.Name)
			}
			place.Weight = weight
		}
		if zone, ok := w.Zone[name]; ok {
			place.Zone = zone
		}
		places[m.UUID] = place
	}
	return places, nil
}
