package scan

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"cartwheel/ring"
)

// newReplacedCluster returns a cluster of six members, in which the last three members are still
// copying the partitions of the first three.
func newReplacedCluster(t *testing.T) *fakeCluster {
	c := newCluster(t, 6, 16, 3)
	doc := c.ring.Document()
	doc.Members = slices.Clone(doc.Members)
	doc.Stage = ring.StageCopying
	for i := range 3 {
		doc.Members[i].Status = ring.StatusLeaving
		doc.Members[3+i].Status = ring.StatusJoining
		for p := range uint16(16) {
			c.members[3+i].recovering[p] = true
		}
	}

	var err error
	if c.ring, err = ring.New(doc); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *fakeCluster) storeOn(key string, r record, members ...int) {
	r.name = ring.Key{Bucket: "b", Key: key}.Name()
	for _, m := range members {
		c.members[m].store.merge(c.ring.Partition(r.name), r)
	}
}

func TestListOfNextOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplacedCluster(t)
		var want []string
		for i := range 30 {
			key := fmt.Sprintf("next-%02d", i)
			want = append(want, key)
			c.storeOn(key, record{live: true, version: 1}, 3+i%3, 3+(i+1)%3)
			c.storeOn(key, record{version: 2}, 3+(i+2)%3) // This delete may never be chosen.
			c.storeOn(fmt.Sprintf("current-%02d", i), record{live: true, version: 1}, 0, 1, 2)
		}
		coordinator := c.newCoordinator()
		defer coordinator.Close()
		q := Query{Bucket: "b", Sorted: true, UnreadOwners: true}

		for _, down := range []map[int]bool{{}, {4: true}} {
			c.down = down
			if got, err := list(coordinator, q); err != nil || !slices.Equal(got, want) {
				t.Errorf("without the members %v, the list is %v with the error %v", down, got, err)
			}
		}

		c.down = map[int]bool{4: true, 5: true}
		_, err := list(coordinator, q)
		if _, isIncomplete := errors.AsType[*IncompleteError](err); !isIncomplete {
			t.Errorf("with one of three next owners, the list has the error %v", err)
		}
	})
}

func TestListOfPreviousOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplacedCluster(t)
		doc, _ := c.ring.Document().Advance()
		var err error
		if c.ring, err = ring.New(doc); err != nil {
			t.Fatal(err)
		}
		c.storeOn("previous", record{live: true}, 0, 1)
		c.storeOn("next", record{live: true}, 3, 4, 5)
		coordinator := c.newCoordinator()
		defer coordinator.Close()

		got, err := list(coordinator, Query{Bucket: "b", Sorted: true, UnreadOwners: true})
		if err != nil || !slices.Equal(got, []string{"previous"}) {
			t.Errorf("the list is %v with the error %v", got, err)
		}
	})
}

func TestNextOwnersAreNotListedIfMostOwnersStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16, 3)
		doc, err := c.ring.Document().Begin(ring.Change{Leave: []string{"uuid-01"}})
		if err == nil {
			c.ring, err = ring.New(doc)
		}
		if err != nil {
			t.Fatal(err)
		}
		c.storeOn("k", record{live: true}, 0, 1, 2, 3, 4)
		coordinator := c.newCoordinator()
		defer coordinator.Close()

		got, err := list(coordinator, Query{Bucket: "b", Sorted: true, UnreadOwners: true})
		if err != nil || len(got) > 0 || c.requestCount() > 0 {
			t.Errorf("after %d requests, the list is %v with the error %v", c.requestCount(), got, err)
		}
	})
}

func TestFormatOfRequestToUnreadOwner(t *testing.T) {
	q := sampleRequest()
	q.scanTime = 300
	want := q.encode()
	want[0] = 3

	q.asUnreadOwner = true
	if got := q.encode(); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, err := decodeRequest(want); err != nil || !reflect.DeepEqual(got, q) {
		t.Errorf("%q is decoded as %+v with the error %v", want, got, err)
	}
}
