package props

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"
)

// kind says which values a property takes.
type kind uint8

const (
	free         kind = iota // any JSON value
	boolean                  // true, false, "true", "false", or an integer (true above 0)
	positive                 // an integer above 0
	replicas                 // an integer from 1 to maxReplicas
	quorum                   // an integer above 0, or a word
	quorumOrZero             // an integer from 0, or a word
	syncWord                 // who flushes a write
	repairWord               // before or after the answer
	alwaysOff                // a boolean that only takes false
	noHooks                  // a list that must be empty
	unsettable               // belongs to the bucket type
	resolveWord              // how siblings become one value
	lifetime                 // seconds, or a duration
	function                 // any JSON value; an object of a module and a function has the module first
	skipped                  // clients cannot set it; it is ignored in a body, as clients send back what they read
)

// property describes one known property. value is its default as JSON; it is "" if the property is
// shown only where it was set. field returns the field of Properties for it, if requests need the
// property.
type property struct {
	kind  kind
	value string
	field func(*Properties) any
}

// schema has the known properties by name. Any other name is of kind free. It is never written.
var schema = map[string]property{
	"name":            {kind: skipped}, // the request's path has it
	activeName:        {kind: skipped}, // of a type: it exists
	"n_val":           {replicas, "3", func(p *Properties) any { return &p.NVal }},
	"allow_mult":      {boolean, "true", func(p *Properties) any { return &p.AllowMult }},
	"last_write_wins": {boolean, "false", func(p *Properties) any { return &p.LastWriteWins }},
	"notfound_ok":     {boolean, "true", func(p *Properties) any { return &p.NotFoundOK }},
	"basic_quorum":    {boolean, "false", func(p *Properties) any { return &p.BasicQuorum }},
	"sloppy_quorum":   {boolean, "true", func(p *Properties) any { return &p.SloppyQuorum }},
	"read_repair":     {repairWord, `"after"`, func(p *Properties) any { return &p.ReadRepairBefore }},
	"r":               {quorum, `"quorum"`, func(p *Properties) any { return &p.R }},
	"w":               {quorum, `"quorum"`, func(p *Properties) any { return &p.W }},
	"rw":              {quorum, `"quorum"`, func(p *Properties) any { return &p.RW }},
	"dw":              {quorumOrZero, `"quorum"`, func(p *Properties) any { return &p.DW }},
	dwFollowsWName:    {skipped, "true", func(p *Properties) any { return &p.DWFollowsW }},
	"pr":              {quorumOrZero, "0", func(p *Properties) any { return &p.PR }},
	"pw":              {quorumOrZero, "0", func(p *Properties) any { return &p.PW }},
	"node_confirms":   {quorumOrZero, "0", func(p *Properties) any { return &p.NodeConfirms }},
	"require_context": {boolean, "false", func(p *Properties) any { return &p.RequireContext }},
	"resolve":         {resolveWord, `"siblings"`, func(p *Properties) any { return &p.Resolve }},
	ttlName:           {free, "0", nil}, // checked as a lifetime when it is set; see ttlInForce
	ttlInForce:        {lifetime, "", func(p *Properties) any { return &p.TTL }},
	ttlEver:           {boolean, "", func(p *Properties) any { return &p.TTLEver }},

	"dvv_enabled":   {boolean, "true", nil}, // dots are always used
	"sync_on_write": {syncWord, `"backend"`, nil},
	"precommit":     {noHooks, "[]", nil},
	"postcommit":    {noHooks, "[]", nil},
	"old_vclock":    {positive, "86400", nil}, // clocks are never pruned
	"young_vclock":  {free, "20", nil},
	"big_vclock":    {positive, "50", nil},
	"small_vclock":  {positive, "50", nil},
	"write_once":    {alwaysOff, "false", nil},
	"consistent":    {alwaysOff, "", nil},
	"datatype":      {unsettable, "", nil},
	"stat_tracked":  {boolean, "", nil},
	"chash_keyfun":  {function, `{"mod":"riak_core_util","fun":"chash_std_keyfun"}`, nil},
	"linkfun":       {function, `{"mod":"riak_kv_wm_link_walker","fun":"mapreduce_linkfun"}`, nil},
}

// The messages for refused values. They are Riak's, where it has one.
const (
	notBoolean   = "not_boolean"
	notInteger   = "not_integer"
	notReplicas  = "more_than_64"
	notQuorum    = "not_valid_quorum"
	notSync      = "not_valid_sync_param"
	notRepair    = "not_valid_read_repair"
	notResolve   = "not_valid_resolve"
	notTTL       = "not_seconds_or_duration"
	notAvailable = "not_supported"
	notSettable  = "cannot_be_set"
	nestedTooFar = "nested_too_deep"
)

// maxReplicas bounds n_val, as the ring bounds its own n. Nodes compare their copies for each n_val
// in use, and send each other the list of them.
const maxReplicas = 64

// maxDepth bounds the nesting of a free value. JSON decoders have a limit, 10,000 levels in
// encoding/json and some tens in others. A value just below the limit would exceed it as a part of
// the document, and no node could read the document.
const maxDepth = 32

// normalize checks a decoded JSON value (numbers as json.Number) against a kind. It returns the
// value in the one form that is stored, nil for "reset to the default", or what is wrong with it.
func normalize(k kind, v any) (stored json.RawMessage, problem string) {
	switch k {
	case boolean, alwaysOff:
		return normalizeBool(k, v)
	case positive:
		return normalizeCount(v, math.MaxInt32)
	case replicas:
		return normalizeCount(v, maxReplicas)
	case quorum, quorumOrZero:
		return normalizeQuorum(k, v)
	case syncWord:
		return normalizeWord(v, notSync, "backend", "one", "all")
	case repairWord:
		return normalizeWord(v, notRepair, "before", "after")
	case resolveWord:
		return normalizeWord(v, notResolve, resolveWords[:]...)
	case lifetime:
		return normalizeTTL(v)
	case noHooks:
		if list, ok := v.([]any); ok && len(list) == 0 {
			return json.RawMessage("[]"), ""
		}
		return nil, notAvailable
	case unsettable:
		return nil, notSettable
	case function:
		return normalizeFunction(v)
	default:
		if deeper(v, maxDepth) {
			return nil, nestedTooFar
		}
		return marshal(v), ""
	}
}

// normalizeFunction writes the module first: Riak's Erlang client knows only this order.
func normalizeFunction(v any) (stored json.RawMessage, problem string) {
	m, ok := v.(map[string]any)
	if !ok || len(m) != 2 || m["mod"] == nil || m["fun"] == nil || deeper(v, 1) {
		return normalize(free, v)
	}
	return fmt.Appendf(nil, `{"mod":%s,"fun":%s}`, marshal(m["mod"]), marshal(m["fun"])), ""
}

// deeper reports whether lists and objects are nested more than limit levels deep.
func deeper(v any, limit int) bool {
	within := func(inner any) bool { return deeper(inner, limit-1) }
	switch v := v.(type) {
	case []any:
		return limit == 0 || slices.ContainsFunc(v, within)
	case map[string]any:
		return limit == 0 || slices.ContainsFunc(slices.Collect(maps.Values(v)), within)
	}
	return false
}

// normalizeCount accepts an integer from 1 to limit.
func normalizeCount(v any, limit int) (json.RawMessage, string) {
	n, ok := integer(v)
	switch {
	case !ok || n < 1:
		return nil, notInteger
	case n > limit:
		return nil, notReplicas
	}
	return json.RawMessage(strconv.Itoa(n)), ""
}

func normalizeBool(k kind, v any) (json.RawMessage, string) {
	n, isNumber := integer(v)
	var on bool
	switch {
	case v == true || v == "true" || isNumber && n > 0:
		on = true
	case v == false || v == "false" || isNumber:
	default:
		return nil, notBoolean
	}
	if on && k == alwaysOff {
		return nil, notAvailable
	}
	return json.RawMessage(strconv.FormatBool(on)), ""
}

func normalizeQuorum(k kind, v any) (json.RawMessage, string) {
	if n, ok := integer(v); ok && (n > 0 || n == 0 && k == quorumOrZero) {
		return json.RawMessage(strconv.Itoa(n)), ""
	}
	return normalizeWord(v, notQuorum, "one", "quorum", "all")
}

// normalizeWord accepts one of the words, or "default".
func normalizeWord(v any, problem string, words ...string) (json.RawMessage, string) {
	if v == "default" {
		return nil, ""
	}
	for _, w := range words {
		if v == w {
			return json.RawMessage(strconv.Quote(w)), ""
		}
	}
	return nil, problem
}

// integer reads a JSON number written without fraction and exponent. No property has a use
// for more than 31 bits.
func integer(v any) (int, bool) {
	number, ok := v.(json.Number)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(number.String(), 10, 32)
	return int(n), err == nil
}

// marshal encodes a value that came out of a JSON decoder, which cannot fail.
func marshal(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		panic("props: encode: " + err.Error())
	}
	return b
}

// assign sets the field of p that belongs to a property, if there is one.
func (p *Properties) assign(name string, stored json.RawMessage) {
	known := schema[name]
	if known.field == nil {
		return
	}
	word := string(stored)
	if s, err := strconv.Unquote(word); err == nil {
		word = s
	}
	switch f := known.field(p).(type) {
	case *bool:
		*f = word == "true" || word == "before" // read_repair is a word, and its field a bool
	case *int:
		if n, err := strconv.Atoi(word); err == nil {
			*f = n
		}
	case *time.Duration:
		if ttl, ok := ParseTTL(word); ok {
			*f = ttl
		}
	case *Resolve:
		if r, ok := ParseResolve(word); ok {
			*f = r
		}
	case *Quorum:
		if q, ok := ParseQuorum(word); ok {
			*f = q
		}
	}
}
