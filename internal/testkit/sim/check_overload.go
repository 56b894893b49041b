package sim

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// This file checks that a refused write is never stored, and that the refusals end after the excess.

// recoveryTime is how long after an excess a node may still refuse requests.
const recoveryTime = 5 * time.Second

// writeForm is a request that creates a key. KEY in its path and body stands for that key.
type writeForm struct{ bucketType, method, path, body string }

var writeForms = []writeForm{
	{ring.DefaultType, http.MethodPut, "keys/KEY", "1"},
	{lwwType, http.MethodPut, "keys/KEY?timeout=700", "1"},
	{registerKey("").Type, http.MethodPut, "keys/KEY", "1"},
	{setType, http.MethodPost, "datatypes/KEY", `{"add":"tea"}`},
	{ring.DefaultType, http.MethodPost, "batch", `{"op":"put","key":"KEY","json":1}`},
}

// refusedWrite is the only write of its key, so no store may ever have that key.
type refusedWrite struct{ keyName, description string }

// observer sees every commit, so a lost disk cannot hide a stored write.
func (o *overload) observer() storage.Observer {
	return storage.Observer{AcceptsStubs: true, Committed: func(change storage.Change, _, _ vclock.Object) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.stored[change.Key.Name] = true
	}}
}

func (o *overload) newKey(bucketType string) ring.Key {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writes++
	return ring.Key{Type: bucketType, Bucket: replaceBucket, Key: fmt.Sprint("rush", o.writes)}
}

// sendWrite writes a new key once, and reports whether the admission control has refused the write.
func (o *overload) sendWrite(via int, form writeForm) (isRefused bool) {
	key := o.newKey(form.bucketType)
	path := "/v1/types/" + key.Type + "/buckets/" + key.Bucket + "/" + strings.ReplaceAll(form.path, "KEY", key.Key)
	resp := o.c.send(via, form.method, path, strings.ReplaceAll(form.body, "KEY", key.Key), jsonHeader)

	isOverloaded := resp.Status == http.StatusServiceUnavailable && strings.Contains(resp.Body, `"overloaded"`)
	isRefused = isOverloaded && strings.Contains(resp.Body, "had no effect")

	o.mu.Lock()
	defer o.mu.Unlock()
	if isRefused {
		description := fmt.Sprintf("%s %s at %s (%s)", form.method, path, o.c.machines[via].name, time.Now().Format(timeFormat))
		o.refused = append(o.refused, refusedWrite{key.Name(), description})
	} else if o.stored[key.Name()] {
		o.counts[countStoredWrites]++ // This count shows that the observer would notice a write.
	}
	return isRefused
}

// checkRefusedWrites must follow the delivery of all hints, because the observer sees no hints.
func (o *overload) checkRefusedWrites() {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.counts[countRefusedWrites] = len(o.refused)
	for _, w := range o.refused {
		if o.stored[w.keyName] {
			o.c.t.Errorf("a refused write was stored: %s", w.description)
		}
	}
}

// checkRecovery verifies that each node lets a burst wait again, and has leaked no slot. All rushes,
// faults and clients must just have ended.
func (o *overload) checkRecovery() {
	time.Sleep(recoveryTime)

	var requests sync.WaitGroup
	for _, i := range o.c.activeMachines() {
		o.startBurst(i, 3*dummyTime, &requests)
		requests.Go(func() {
			if o.sendWrite(i, writeForms[0]) {
				o.c.t.Errorf("%s still refuses writes %v after the excess", o.c.machines[i].name, recoveryTime)
			}
			o.count(countRecoveries, 1)
		})
	}
	requests.Wait()

	o.c.waitForWithin(waitTimeout, "all slots to be free", o.describeBusyLane)
}

// describeBusyLane returns "" if no request runs or waits, not even in a process that has exited.
func (o *overload) describeBusyLane() string {
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, control := range o.controls {
		for _, stats := range control.Stats() {
			if stats.Running != 0 || stats.Waiting != 0 {
				return fmt.Sprintf("a lane has %+v", stats)
			}
		}
	}
	return ""
}
