package objects

import (
	"slices"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// ListReadParams lists the query parameters that SetReadOptions reads.
var ListReadParams = slices.Concat(readParams, []string{"consistency", "sloppy_quorum", "node_confirms"})

// SetReadOptions makes RenderRows use the read options in the raw query of a list. It must be called
// after ReadIn, with the same zone, because the request's own r takes precedence.
func (r *Renderer) SetReadOptions(c *web.Context, query, zone string) *web.Error {
	var values [len(parameters)]web.Optional[string]
	if !web.QueryValues(query, objectParamNames[:], values[:]) {
		return web.BadRequest(web.BadParameter, web.MalformedQuery)
	}

	q := &r.template
	var own params
	for i, param := range parameters {
		if !values[i].Set || !slices.Contains(ListReadParams, param.name) {
			continue
		}
		if problem := param.apply(&own, param.name, values[i].Value); problem != "" {
			return web.BadRequest(web.BadParameter, problem)
		}
		param.apply(&q.params, param.name, values[i].Value)
	}
	q.applyParams()

	// The owners that the list has compared cannot meet a quorum that needs further replicas.
	exceedsOwners := max(own.r.Value, own.pr.Value, own.nodeConfirms.Value) > quorum.Level(q.Bucket.Replicas())
	mayLeaveZone := zone != "" && (own.r.Set && own.r.Value != quorum.LevelLocalQuorum || own.pr.Set || own.nodeConfirms.Set)
	r.readsEachKey = exceedsOwners || mayLeaveZone

	switch isOrdinary := q.Kind == keyops.OrdinaryType; {
	case isOrdinary && own.consistency == consistencyLinearizable:
		return notLinearizableError(q.Config.Properties.Set, q.Key.Type)
	case isOrdinary:
		return nil
	case own.hasZonedLevel():
		return zonesInConsistentTypeError()
	}
	return c.Ignore(web.BadParameter, unusedByConsistentType(&own))
}

// IgnoreReadOptions handles the read options in the raw query of a list without values.
func IgnoreReadOptions(c *web.Context, query string) *web.Error {
	values := make([]web.Optional[string], len(ListReadParams))
	web.QueryValues(query, ListReadParams, values) // The list has already refused a malformed query.

	for i, v := range values {
		if v.Set && v.Value != "default" {
			return c.Ignore(web.BadParameter, `"`+ListReadParams[i]+`" has no effect on a list without values=true.`)
		}
	}
	return nil
}
