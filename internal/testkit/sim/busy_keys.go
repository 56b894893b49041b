package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// busyCase describes the writes to a busy key. One client sends the write once, which an outage hits in flight. A second client
// waits until it reads the effect of that write, and then keeps writing. Neither client retries.
type busyCase struct {
	name        string
	bucketType  string
	withContext bool // every write has the context of a read

	first, once call
	effect      string // a part of the response that shows the write once; "" stands for 404
	// The second client sends undo with the context of its read, then filler many times, and then last.
	undo, filler, last call

	want, unwanted string // parts of the final response, or ""
}

var busyCases = func() []busyCase {
	put := func(value string) call { return call{http.MethodPut, `"` + value + `"`} }
	post := func(body string) call { return call{http.MethodPost, body} }
	remove := call{method: http.MethodDelete}
	plain := func(name, bucketType string, withContext bool, once, last call) busyCase {
		return busyCase{name: name, bucketType: bucketType, withContext: withContext, first: put("first"), once: once, effect: once.body,
			undo: put("next"), filler: put("filler"), last: last, want: last.body, unwanted: once.body}
	}
	return []busyCase{
		plain("put", ring.DefaultType, false, put("once"), put("last")),
		plain("put-with-context", ring.DefaultType, true, put("once"), put("last")),
		plain("put-then-delete", ring.DefaultType, false, put("once"), remove),
		plain("delete", ring.DefaultType, false, remove, put("last")),
		plain("lww-put", lwwType, false, put("once"), put("last")),
		plain("lww-delete", lwwType, false, remove, put("last")),
		{name: "increment", bucketType: counterType, first: post("1"), once: post("1000"), effect: "1001",
			undo: post("1"), filler: post("1"), last: post("1")}, // newBusyKey computes the sum.
		{name: "set-add", bucketType: setType, first: post(`{"add":"first"}`), once: post(`{"add":"once"}`), effect: `"once"`,
			undo: post(`{"remove":"once"}`), filler: post(`{"add":"filler"}`), last: post(`{"add":"last"}`), want: `"last"`, unwanted: `"once"`},
		{name: "set-remove", bucketType: setType, first: post(`{"add_all":["first","last"]}`), once: post(`{"remove":"last"}`), effect: `["first"]`,
			undo: post(`{"add":"last"}`), filler: post(`{"add":"filler"}`), last: post(`{"add":"filler"}`), want: `"last"`},
	}
}()

const (
	contextHeader = "X-Cartwheel-Context"

	countRight      = "keys with the right value"
	countUnfinished = "keys whose later writes did not finish"
	countFailed     = "writes that an outage failed"
)

// busyKey is a busyCase with its key and its progress.
type busyKey struct {
	busyCase
	c       *Cluster
	key     ring.Key
	fillers int
	outage  *outage

	isAcked    bool // the write once was acknowledged
	isFinished bool // the second client has read the write once, and all its own writes were acknowledged
}

// newBusyKey returns an unused key in the partition of the outage.
func newBusyKey(test busyCase, o *outage, fillers int) *busyKey {
	k := &busyKey{busyCase: test, c: o.c, fillers: fillers, outage: o}
	if k.bucketType == counterType {
		k.want = fmt.Sprintf(`"value":%d}`, 1003+fillers)
	}
	for i := 0; ; i++ {
		k.key = ring.Key{Type: k.bucketType, Bucket: "busy", Key: fmt.Sprintf("%s-%d-%d", k.name, o.number, i)}
		if k.c.ringOf(o.forwarder).Partition(k.key.Name()) == o.partition {
			return k
		}
	}
}

func (k *busyKey) path() string { return keyPath(k.key.Type, k.key.Bucket, k.key.Key) }

// write sends one request, and reports whether it was acknowledged.
func (k *busyKey) write(via int, r call, query string, extra http.Header) bool {
	header := jsonHeader.Clone()
	maps.Copy(header, extra)
	resp := k.c.send(via, r.method, k.path()+query, r.body, header)

	// During an outage, a delete or a removal may not find its value.
	expected := []int{0, http.StatusOK, http.StatusNoContent, http.StatusNotFound, http.StatusPreconditionFailed, http.StatusServiceUnavailable}
	if !slices.Contains(expected, resp.Status) {
		k.c.t.Errorf("%s %s: %v", r.method, k.path(), resp)
	}
	return resp.Status == http.StatusOK || resp.Status == http.StatusNoContent
}

// read returns a header with the context of an owner's value, and reports whether that value shows the write once.
func (k *busyKey) read(owner int) (context http.Header, showsEffect bool) {
	resp := k.c.send(owner, http.MethodGet, k.path()+"?r=1", "", nil)
	context = http.Header{contextHeader: resp.Header.Values(contextHeader)}
	if k.bucketType == setType && resp.Status == http.StatusOK {
		// Without this context, a remove would be concurrent with an add that is not yet acknowledged, and the add would win.
		var set struct{ Context string }
		if err := json.Unmarshal([]byte(resp.Body), &set); err != nil {
			k.c.t.Errorf("GET %s: %v", k.path(), err)
		}
		context.Set(contextHeader, set.Context)
	}

	if k.effect == "" {
		return context, resp.Status == http.StatusNotFound
	}
	return context, resp.Status == http.StatusOK && strings.Contains(resp.Body, k.effect)
}

// nextHeader returns the header for an ordinary write of this case.
func (k *busyKey) nextHeader(owner int) http.Header {
	if !k.withContext && !k.outage.isOnMinority {
		return http.Header{}
	}
	context, _ := k.read(owner)
	return context
}

// keepBusy runs the second client, and reports whether it has finished. It stops at a failed write, which may take effect at any time.
func (k *busyKey) keepBusy() bool {
	o := k.outage
	query := ""
	if o.isOnMinority {
		query = "?w=1&dw=1"
	}

	context, showsEffect := k.read(o.witness)
	for wait := 5 * time.Millisecond; !showsEffect && wait < 2*time.Second; wait *= 2 {
		time.Sleep(wait)
		context, showsEffect = k.read(o.witness)
	}
	if !showsEffect || !k.write(o.bystander, k.undo, query, context) {
		return false
	}

	for i := range k.fillers {
		header := k.nextHeader(o.witness)
		if o.marksRetries {
			header.Set("X-Cartwheel-Request-Id", fmt.Sprintf("%032x", i+1))
			header.Set("X-Cartwheel-Attempt", "2")
		}
		if !k.write(o.bystander, k.filler, query, header) {
			return false
		}
	}

	time.Sleep(2 * time.Millisecond) // Last-write-wins cannot order the writes of two nodes within a millisecond.
	return k.write(o.bystander, k.last, query, k.nextHeader(o.witness))
}

// check fails the test if the key violates a rule of check_repeats.go, and adds to counts. The cluster must have converged.
func (k *busyKey) check(events keyEvents, counts map[string]int) {
	// The first two writes that the node has forwarded are first and once.
	var forwarded []vclock.RequestID
	for _, e := range events {
		isForwarded := e.kind == eventForward && e.from == k.c.machines[k.outage.forwarder].name
		if isForwarded && !slices.Contains(forwarded, e.id) {
			forwarded = append(forwarded, e.id)
		}
	}
	var once vclock.RequestID
	if len(forwarded) > 1 {
		once = forwarded[1]
	}

	violations := events.checkRepeats(counts)
	status, body := k.c.readFromAllOwners(k.path())
	if verdict := k.judge(body, once, events); verdict != "" {
		counts[verdict]++
	} else {
		violations = append(violations, fmt.Sprintf("a write that was sent once has left a wrong value: status %d and %s", status, body))
	}

	if k.isFinished {
		counts["case "+k.name]++
	}
	if !k.isAcked {
		counts[countFailed]++
	}
	for _, v := range violations {
		k.c.t.Errorf("busy key %s (%s): %s", k.key.Key, k.outage.name, v)
	}
	if len(violations) > 0 {
		k.c.t.Logf("the replica calls for %s:%v", k.key.Key, events)
	}
}

// judge returns the name under which a key with this final response is counted, or "" if the response is a violation.
func (k *busyKey) judge(body string, once vclock.RequestID, events keyEvents) string {
	hasReturned := k.unwanted != "" && strings.Contains(body, k.unwanted)
	isLost := !strings.Contains(body, k.want)
	switch {
	case !k.isFinished:
		return countUnfinished
	case !hasReturned && !isLost:
		return countRight
	case isLost && k.bucketType == ring.DefaultType:
		return "" // With siblings, a duplicate replaces only what its context covers.
	case events.isBuriedDuplicate(once):
		return countBuried
	}
	return ""
}
