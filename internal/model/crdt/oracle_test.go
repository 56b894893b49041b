package crdt

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"cartwheel/vclock"
)

// The oracle keeps every operation, and computes a value from the operations that a clock covers. It shares no code with
// the package. It names items with strings such as "/m_map/s_set/=a", where the last part is the element "a".

// oracleRequest is a client's request, both as JSON and as the effects that the JSON should have.
type oracleRequest struct {
	id       vclock.RequestID
	body     string // empty for a delete
	amount   int64  // of each of its increments
	removals []oracleRemoval
	writes   []oracleWrite
	elements []string // for a sketch
	attempts []*oracleAttempt
}

type oracleRemoval struct {
	item      string
	mustExist bool
}

type oracleWrite struct {
	item      string
	text      string // the text of a register, or the operation on a flag
	retracted bool   // an element that the request adds and then removes
}

// oracleAttempt is one application of a request by a replica.
type oracleAttempt struct {
	request    *oracleRequest
	dot        vclock.Dot
	time       vclock.Time
	context    vclock.Clock // the replica's clock if the client sent no context
	hasContext bool
	replaced   vclock.Clock // the replica's clock before the attempt
	expiry     int64        // as in Update
	validUntil int64        // the expiry time that the attempt has set or kept, or 0 if its replica knew none
	sketch     []string     // the elements of the whole sketch, which is written and removed as a unit
}

type oracle struct {
	typ      Type
	attempts []*oracleAttempt
	now      int64 // in Unix milliseconds, or 0 if no value expires
}

func isInside(item, outer string) bool { return item == outer || strings.HasPrefix(item, outer+"/") }

// isRemoved reports whether a removal that the clock covers has seen the attempt's write to the item.
func (o *oracle) isRemoved(clock vclock.Clock, a *oracleAttempt, item string) bool {
	return slices.ContainsFunc(o.attempts, func(by *oracleAttempt) bool {
		return clock.Covers(by.dot) && by.context.Covers(a.dot) &&
			slices.ContainsFunc(by.request.removals, func(r oracleRemoval) bool { return isInside(item, r.item) })
	})
}

type liveWrite struct {
	oracleWrite
	*oracleAttempt
}

// A reading says which attempts of a request a removal takes away. The value of a replica must lie between the two readings.
type reading bool

const (
	seenAttempts reading = false // only the attempts that the removal has seen
	allAttempts  reading = true
)

// lifeStart returns the time since which the operations that the clock covers have kept the value alive without a gap.
// It does not matter which replicas have applied them. With allAttempts, a deleted operation keeps nothing alive.
func (o *oracle) lifeStart(clock vclock.Clock, removes reading) int64 {
	start := o.now
	for _, a := range slices.Backward(o.attempts) {
		isDeleted := removes == allAttempts && slices.ContainsFunc(a.request.attempts, func(b *oracleAttempt) bool { return o.isRemoved(clock, b, "") })
		if clock.Covers(a.dot) && a.request.body != "" && !isDeleted && a.expiry > start {
			start = min(start, a.time.Wall().UnixMilli())
		}
	}
	return start
}

// hasExpired reports whether the attempt has expired before the life that began at start. An attempt without an expiry time
// may have taken any time that was still to come, which the reading allAttempts assumes.
func (o *oracle) hasExpired(clock vclock.Clock, a *oracleAttempt, start int64, removes reading) bool {
	if a.validUntil != 0 {
		return a.validUntil <= start
	}

	return removes == allAttempts && slices.ContainsFunc(o.attempts, func(b *oracleAttempt) bool {
		return clock.Covers(b.dot) && a.time.Wall().UnixMilli() < b.expiry && b.expiry <= start
	})
}

// liveWrites returns the writes that the clock covers and that have neither been removed nor expired, by item.
func (o *oracle) liveWrites(clock vclock.Clock, removes reading) map[string][]liveWrite {
	live, start := map[string][]liveWrite{}, o.lifeStart(clock, removes)
	for _, a := range o.attempts {
		for _, w := range a.request.writes {
			isGone := func(b *oracleAttempt) bool {
				hasExpired := o.now != 0 && o.hasExpired(clock, b, start, removes)
				return (b == a || removes == allAttempts) && clock.Covers(b.dot) &&
					(hasExpired || w.retracted && !b.hasContext || o.isRemoved(clock, b, w.item))
			}
			if clock.Covers(a.dot) && !slices.ContainsFunc(a.request.attempts, isGone) {
				live[w.item] = append(live[w.item], liveWrite{w, a})
			}
		}
	}
	return live
}

// lacksItem reports whether the request, if it has no context, removes an item that does not exist.
func (o *oracle) lacksItem(clock vclock.Clock, r *oracleRequest, removes reading) bool {
	live := o.liveWrites(clock, removes)
	return slices.ContainsFunc(r.removals, func(m oracleRemoval) bool {
		removedWithField := slices.ContainsFunc(r.removals, func(n oracleRemoval) bool { return n.item != m.item && isInside(m.item, n.item) })
		return m.mustExist && (live[m.item] == nil || removedWithField)
	})
}

// isFirstAttempt reports whether a has the lowest dot among the attempts of its request that the clock covers.
func isFirstAttempt(clock vclock.Clock, a *oracleAttempt) bool {
	return !slices.ContainsFunc(a.request.attempts, func(b *oracleAttempt) bool { return clock.Covers(b.dot) && b.dot.Compare(a.dot) < 0 })
}

func sketchElements(writes []liveWrite) (elements []string) {
	for _, w := range writes {
		elements = append(elements, w.sketch...)
	}
	slices.Sort(elements)
	return slices.Compact(elements)
}

// keepsSketch reports whether a delete with the context would leave a sketch that has absorbed an operation which the
// context covers. It ignores the requests that have several attempts.
func (o *oracle) keepsSketch(clock, context vclock.Clock) bool {
	if o.typ != HLL {
		return false
	}

	live := o.liveWrites(clock, allAttempts)[""]
	return slices.ContainsFunc(live, func(later liveWrite) bool {
		isAbsorbed := func(w liveWrite) bool { return context.Covers(w.dot) && later.replaced.Covers(w.dot) }
		return !context.Covers(later.dot) && len(later.request.attempts) == 1 && slices.ContainsFunc(live, isAbsorbed)
	})
}

// hasCopies reports whether the clock covers two attempts of one request.
func (o *oracle) hasCopies(clock vclock.Clock) bool {
	return slices.ContainsFunc(o.attempts, func(a *oracleAttempt) bool { return clock.Covers(a.dot) && !isFirstAttempt(clock, a) })
}

// isOverwritten reports whether another request has replaced an attempt of the write w.
func (o *oracle) isOverwritten(clock vclock.Clock, w liveWrite) bool {
	return slices.ContainsFunc(o.attempts, func(by *oracleAttempt) bool {
		return clock.Covers(by.dot) && by.request != w.request &&
			slices.ContainsFunc(by.request.writes, func(v oracleWrite) bool { return v.item == w.item }) &&
			slices.ContainsFunc(w.request.attempts, func(a *oracleAttempt) bool { return by.replaced.Covers(a.dot) })
	})
}

// value returns the value that follows from the operations that the clock covers, in the types that encoding/json
// decodes it to, or nil if the key has no value. The clock must cover at most one attempt of each request.
func (o *oracle) value(clock vclock.Clock) any {
	live := o.liveWrites(clock, allAttempts)
	if len(live) == 0 {
		return nil
	}
	return itemValue(live, "", o.typ.String())
}

func itemValue(live map[string][]liveWrite, item, kind string) any {
	writes := live[item]
	switch kind {
	case "counter":
		var sum int64
		for _, w := range writes {
			sum += w.request.amount
		}
		return json.Number(fmt.Sprint(sum))
	case "hll":
		return json.Number(fmt.Sprint(len(sketchElements(writes)))) // The estimate is exact for the few elements of the model.
	case "flag":
		return slices.ContainsFunc(writes, func(w liveWrite) bool { return w.text == "enable" })
	case "register":
		latest := writes[0]
		for _, w := range writes {
			if w.time > latest.time || w.time == latest.time && w.text > latest.text {
				latest = w
			}
		}
		return latest.text
	}
	elements, fields := []any{}, map[string]any{}
	for _, inner := range slices.Sorted(maps.Keys(live)) {
		name, ok := strings.CutPrefix(inner, item+"/")
		switch {
		case !ok || strings.Contains(name, "/"):
		case kind == "map":
			fields[name] = itemValue(live, inner, name[strings.LastIndex(name, "_")+1:])
		default:
			elements = append(elements, name[1:])
		}
	}
	if kind == "map" {
		return fields
	}
	return elements
}

// Some names are prefixes of others, because paths are compared by their prefixes.
var (
	modelElements = []string{"", "a", "ab"}
	modelFields   = []string{"a_counter", "ab_counter", "a_set", "a_flag", "_register", "a_map"}
)

// generate adds a random operation on an item to the request, and returns the operation as JSON.
func (r *oracleRequest) generate(rng *rand.Rand, item, kind string) string {
	w, body := oracleWrite{item: item}, ""
	switch kind {
	case "counter":
		body = fmt.Sprint(r.amount)
	case "hll":
		r.elements = []string{fmt.Sprint("e", rng.IntN(12))}
		body = fmt.Sprintf(`{"add":%q}`, r.elements[0])
	case "register":
		w.text = fmt.Sprint("text", rng.IntN(100))
		body = fmt.Sprintf("%q", w.text)
	case "flag":
		if w.text = "enable"; rng.IntN(2) == 0 {
			w.text, r.removals = "disable", append(r.removals, oracleRemoval{item: item})
		}
		body = fmt.Sprintf("%q", w.text)
	case "set", "gset":
		body = r.generateForSet(rng, item, kind == "set")
	case "map":
		body = r.generateForMap(rng, item)
	}
	r.writes = append(r.writes, w)
	return body
}

func (r *oracleRequest) generateForSet(rng *rand.Rand, item string, mayRemove bool) string {
	var members []string
	for _, element := range modelElements {
		sequence := []string{"", "", "", "add", "add", "remove", "add remove", "remove add"}[rng.IntN(8)]
		if !mayRemove && sequence != "add" {
			continue
		}
		for verb := range strings.FieldsSeq(sequence) {
			members = append(members, fmt.Sprintf("%q:%q", verb, element))
		}
		if strings.Contains(sequence, "add") {
			r.writes = append(r.writes, oracleWrite{item: item + "/=" + element, retracted: sequence == "add remove"})
		}
		if strings.Contains(sequence, "remove") {
			r.removals = append(r.removals, oracleRemoval{item + "/=" + element, strings.HasPrefix(sequence, "remove")})
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

func (r *oracleRequest) generateForMap(rng *rand.Rand, item string) string {
	var updates, removals []string
	for _, name := range modelFields {
		kind := name[strings.LastIndex(name, "_")+1:]
		if rng.IntN(9) == 0 {
			removals = append(removals, fmt.Sprintf("%q", name))
			r.removals = append(r.removals, oracleRemoval{item + "/" + name, true})
		}
		if rng.IntN(3) == 0 && (kind != "map" || strings.Count(item, "/") < 2) {
			updates = append(updates, fmt.Sprintf("%q:%s", name, r.generate(rng, item+"/"+name, kind)))
		}
	}
	return fmt.Sprintf(`{"update":{%s},"remove":[%s]}`, strings.Join(updates, ","), strings.Join(removals, ","))
}
