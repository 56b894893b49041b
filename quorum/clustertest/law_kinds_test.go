package clustertest

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

// state says which values a key has.
type state string

const (
	noValue    state = "no value"
	oldValue   state = "the old value"
	newValue   state = "the new value"
	bothValues state = "both values"

	someValue  state = "some value"
	otherState state = "anything but the old value"
	noEvent    state = "no event"
)

// family is a kind of bucket. A response that shows the old or the new value contains its mark.
type family struct {
	name, properties string
	first            string // the body that stores the old value
	oldMark, newMark string
}

const (
	oldDocument = `{"v":"old value"}`
	newDocument = `{"v":"new value"}`
	index       = `"indexes":{"v_bin":"/v"}`
)

var (
	siblings = &family{"siblings", index, oldDocument, "old value", "new value"}
	lastWins = &family{"lww", index + `,"allow_mult":false`, oldDocument, "old value", "new value"}
	counter  = &family{"counter", `"datatype":"counter"`, "1", `"value":1`, `"value":2`}
	sketch   = &family{"hll", `"datatype":"hll"`, `{"add":"a"}`, `"value":1`, `"value":2`}
	set      = &family{"set", `"datatype":"set"`, `{"add":"old value"}`, "old value", "new value"}
	fields   = &family{"map", `"datatype":"map"`, `{"update":{"a_register":"old value"}}`, "old value", "new value"}
	legacy   = &family{"default", "", "7000000", "7000000", "7000001"} // counters in ordinary buckets

	plainFamilies = []*family{siblings, lastWins}
	typedFamilies = []*family{counter, sketch, set, fields}
	allFamilies   = slices.Concat(plainFamilies, typedFamilies)
)

// stateIn returns the state that the body of a response shows.
func (x *trial) stateIn(body string) state {
	hasOld := strings.Contains(body, x.write.family.oldMark)
	hasNew := strings.Contains(body, x.write.family.newMark)
	switch {
	case hasOld && hasNew:
		return bothValues
	case hasOld:
		return oldValue
	case hasNew:
		return newValue
	}
	return noValue
}

type writeKind struct {
	name          string
	family        *family
	before, after state
	run           func(*trial)
}

// acceptsQuorums reports whether the request can have the parameters r and w.
func (k *writeKind) acceptsQuorums() bool { return k.name != "drop" }

var writes = []writeKind{
	{"PUT with a context", siblings, oldValue, newValue, func(x *trial) {
		x.acknowledge("PUT", x.keyPath(), "w", newDocument, "X-Riak-Vclock", x.context)
	}},
	{"PUT of a sibling", siblings, oldValue, bothValues, blindPut},
	{"PUT with last-write-wins", lastWins, oldValue, newValue, blindPut},
	{"PUT below /v1", siblings, oldValue, newValue, v1("PUT", newDocument)},
	{"PUT with an id", siblings, oldValue, newValue, v1("PUT", newDocument, "Idempotency-Key", "id")},
	{"PUT with If-None-Match", siblings, noValue, newValue, func(x *trial) {
		x.acknowledge("PUT", x.keyPath(), "rw", newDocument, "If-None-Match", "*")
	}},
	{"put in a batch", siblings, oldValue, newValue, line(`"op":"put","json":` + newDocument)},

	{"DELETE", siblings, oldValue, noValue, func(x *trial) { x.acknowledge("DELETE", x.keyPath(), "rw", "") }},
	{"DELETE with a context", siblings, oldValue, noValue, func(x *trial) { v1("DELETE", "", "X-Cartwheel-Context", x.context)(x) }},
	{"DELETE with If-Match", siblings, oldValue, noValue, func(x *trial) { x.acknowledge("DELETE", x.keyPath(), "rw", "", "If-Match", x.etag) }},
	{"DELETE with an id", lastWins, oldValue, noValue, v1("DELETE", "", "Idempotency-Key", "id")},
	{"delete in a batch", siblings, oldValue, noValue, line(`"op":"delete"`)},
	{"delete by the client", siblings, oldValue, noValue, deleteByClient},
	{"drop", siblings, oldValue, noValue, drop},

	{"increment in a batch", counter, oldValue, newValue, line(`"op":"update","update":1`)},
	{"increment of a legacy counter", legacy, oldValue, newValue, func(x *trial) { x.acknowledge("POST", x.typedPath(), "w", "1") }},
	{"DELETE of a legacy counter", legacy, oldValue, noValue, v1("DELETE", "")},
	{"add to a sketch", sketch, oldValue, newValue, update(`{"add":"b"}`)},
	{"add to a set", set, oldValue, bothValues, update(`{"add":"new value"}`)},
	{"remove from a map", fields, oldValue, newValue, update(`{"remove":["a_register"],"update":{"b_register":"new value"}}`)},
	{"DELETE of a set", set, oldValue, noValue, v1("DELETE", "")},
}

func blindPut(x *trial) { x.acknowledge("PUT", x.keyPath(), "w", newDocument) }

func v1(method, body string, headers ...string) func(*trial) {
	return func(x *trial) { x.acknowledge(method, "/v1"+x.keyPath(), "rw", body, headers...) }
}

func line(fields string) func(*trial) {
	return func(x *trial) { x.wantText(x.batch(fields), `"status":204`) }
}

func update(operation string) func(*trial) {
	return func(x *trial) { x.acknowledge("POST", "/v1"+x.typedPath(), "rw", operation) }
}

func deleteByClient(x *trial) {
	x.withClient(func(c *client.Client, q client.Quorum) error {
		_, err := c.Delete(context.Background(), x.clientBucket().Key(x.key.Key), client.DeleteOptions{Quorum: q})
		return err
	})
}

func drop(x *trial) {
	x.withClient(func(c *client.Client, _ client.Quorum) error {
		_, err := c.DropPrefix(context.Background(), x.clientBucket(), x.key.Key, client.DropOptions{})
		if errors.Is(err, client.ErrDropPartial) {
			x.noteWarning(err.Error())
			return nil
		}
		return err
	})
}

// promise says which writes a kind of read must find, according to the manual.
type promise int

const (
	overlappingQuorum    promise = iota // the writes whose W overlaps with its R
	anyResponsiveReplica                // those on a majority, and others if a node that has them responds
	listAndBucketR                      // likewise, but the values are read with the bucket's R
	majorityOnly                        // those that a majority of the owners has acknowledged
)

type readKind struct {
	name     string
	families []*family
	promise  promise
	shows    func(state) state // what the read finds if the key has the given state
	run      func(*trial) state
}

// isDestructive reports whether the read belongs to a write that removes the values which it finds.
func (k *readKind) isDestructive() bool { return k.shows(oldValue) == noValue }

// canTell reports whether the read has another result if it misses the write.
func (k *readKind) canTell(w *writeKind) bool {
	if k.isDestructive() {
		return w.after != noValue
	}
	return k.shows(w.before) != k.shows(w.after)
}

func (k *readKind) needsCursor() bool { return k.name == "feed" }

var reads = []readKind{
	{"GET", allFamilies, overlappingQuorum, theValues, get},
	{"GET without /v1", plainFamilies, overlappingQuorum, theValues, func(x *trial) state {
		return x.stateIn(x.send("GET", x.keyPath(), "r", "", "Accept", "multipart/mixed, */*;q=0.5").Body)
	}},
	{"GET with If-None-Match", plainFamilies, overlappingQuorum, whetherOld, func(x *trial) state {
		resp := x.send("GET", "/v1"+x.keyPath(), "r", "", "If-None-Match", x.etag)
		return pick(resp.Status == http.StatusNotModified, oldValue, otherState)
	}},
	{"GET of a data type", append(typedFamilies, legacy), overlappingQuorum, theValues, func(x *trial) state {
		return x.stateIn(x.send("GET", x.typedPath(), "r", "").Body)
	}},
	{"get in a batch", allFamilies, overlappingQuorum, theValues, func(x *trial) state { return x.stateIn(x.batch(`"op":"get"`)) }},

	// These writes read first. Whichever value that read misses survives.
	{"PUT with If-None-Match", plainFamilies, overlappingQuorum, existence, func(x *trial) state {
		resp := x.send("PUT", x.keyPath(), "rw", "{}", "If-None-Match", "*")
		return pick(resp.Status == http.StatusPreconditionFailed, someValue, noValue)
	}},
	{"PUT with If-Match", plainFamilies, overlappingQuorum, whetherOld, func(x *trial) state {
		resp := x.send("PUT", x.keyPath(), "rw", "{}", "If-Match", cmp.Or(x.etag, `"none"`))
		return pick(resp.Status == http.StatusNoContent, oldValue, otherState)
	}},
	{"PUT below /v1", plainFamilies, overlappingQuorum, nothing, survivorsOf("PUT", "{}")},
	{"PUT with an id", plainFamilies, overlappingQuorum, nothing, survivorsOf("PUT", "{}", "Idempotency-Key", "next")},
	{"DELETE", allFamilies, overlappingQuorum, nothing, survivorsOf("DELETE", "")},
	{"DELETE with an id", allFamilies, overlappingQuorum, nothing, survivorsOf("DELETE", "", "Idempotency-Key", "next")},
	{"remove from a set", []*family{set}, overlappingQuorum, nothing, func(x *trial) state {
		x.send("POST", "/v1"+x.typedPath(), "rw", `{"remove_all":["old value","new value"]}`)
		return get(x)
	}},

	{"list", allFamilies, anyResponsiveReplica, existence, func(x *trial) state {
		return pick(strings.Contains(x.scan("/keys?prefix="+x.key.Key), x.key.Key), someValue, noValue)
	}},
	{"list with values", allFamilies, listAndBucketR, theValues, func(x *trial) state {
		return x.stateIn(x.scan("/keys?values=true&prefix=" + x.key.Key))
	}},
	{"export", allFamilies, anyResponsiveReplica, theValues, export},
	{"query", plainFamilies, majorityOnly, theValues, query},
	{"feed", allFamilies, majorityOnly, theValues, feed},
}

func theValues(s state) state  { return s }
func nothing(state) state      { return noValue }
func existence(s state) state  { return pick(s == noValue, noValue, someValue) }
func whetherOld(s state) state { return pick(s == oldValue, oldValue, otherState) }

func pick(condition bool, ifTrue, ifFalse state) state {
	if condition {
		return ifTrue
	}
	return ifFalse
}

func get(x *trial) state {
	return x.stateIn(x.send("GET", "/v1"+x.keyPath()+"?format=json", "r", "").Body)
}

func survivorsOf(method, body string, headers ...string) func(*trial) state {
	return func(x *trial) state {
		x.send(method, "/v1"+x.keyPath(), "rw", body, headers...)
		time.Sleep(supportedRoundTrip) // A surviving value reaches the other replicas.
		return get(x)
	}
}

// scan returns the body of a list, a query or a feed.
func (x *trial) scan(path string) string {
	resp := x.request("GET", "/v1"+x.bucketPath()+path, "")
	x.wantText(http.StatusText(resp.Status), "OK")
	return resp.Body
}

func export(x *trial) state {
	var file strings.Builder
	x.withClient(func(c *client.Client, q client.Quorum) error {
		q.W = ""
		exporter := bulk.Exporter{
			Client: c, Bucket: x.clientBucket(), Out: recordfile.NewWriter(&file),
			List: client.ListOptions{Prefix: x.key.Key}, Read: client.GetOptions{Quorum: q},
		}

		err := exporter.Run(context.Background())
		if errors.Is(err, bulk.ErrExportHasGaps) { // Such an export must still have the writes of the nodes that respond.
			return nil
		}
		return err
	})
	return x.stateIn(file.String())
}

func query(x *trial) state {
	hits := strings.Split(x.scan("/index/v_bin/a/z?return_terms=true&stream=true"), "}")
	return x.stateIn(strings.Join(x.withKey(hits), ""))
}

func feed(x *trial) state {
	body := x.scan("/changes?values=true&follow=false&prefix=" + x.key.Key + "&since=" + x.cursor)
	x.wantText(body, "caught_up")

	events := x.withKey(strings.Split(body, "\n"))
	if len(events) == 0 {
		return noEvent
	}
	return x.stateIn(events[len(events)-1])
}

// withKey returns the texts that mention the trial's key.
func (x *trial) withKey(texts []string) []string {
	return slices.DeleteFunc(texts, func(text string) bool { return !strings.Contains(text, x.key.Key) })
}
