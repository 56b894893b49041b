package client

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
)

const routesPath = "/cluster/routes"

// Routes is the routing table of one version of the ring. [Client.Routes] returns it. A client with
// [Config.RingAware] keeps its own table, so only a program that sends requests in another way needs this type.
type Routes struct {
	RingVersion uint64        `json:"ring_version"`
	Members     []RouteMember `json:"members"`
	// Owners has the owners of each partition as indices into Members, in the order of the preference list.
	Owners [][]int `json:"owners"`
	// LocalQuorums says that quorums depend on the coordinator's zone, because N counts per zone or a bucket uses [LocalQuorum].
	LocalQuorums bool `json:"local_quorums,omitempty"`
}

// RouteMember is one member in a routing table.
type RouteMember struct {
	Name string `json:"name"`
	ID   string `json:"id"`   // identifies this member of this cluster; see [RouteMember.Identify]
	HTTP string `json:"http"` // the advertised host:port, which may lead to another server from the client's network
	Up   bool   `json:"up"`
}

// RequestKind determines which owner of a key is the best coordinator of a request.
type RequestKind uint8

const (
	// ReadRequest goes to a random owner, so that the owners share the reads of a hot key.
	ReadRequest RequestKind = iota
	// WriteRequest goes to an owner that depends only on the key, which keeps the key's vector clock short.
	WriteRequest
	// SerializedRequest is an update of a data type or a linearizable write. It goes to the first owner,
	// because any other node would forward it there.
	SerializedRequest
)

// Routes returns the routing table of one node. Any token may read it.
func (c *Client) Routes(ctx context.Context) (*Routes, error) {
	r := &Routes{}
	if err := c.GetJSON(ctx, routesPath, nil, r); err != nil {
		return nil, err
	}
	if err := r.validate(); err != nil {
		return nil, fmt.Errorf("client: the response from %s is not a routing table: %w", routesPath, err)
	}
	return r, nil
}

func (r *Routes) validate() error {
	if bits.OnesCount(uint(len(r.Owners))) != 1 {
		return fmt.Errorf("the number of partitions, %d, is not a power of two", len(r.Owners))
	}
	if slices.ContainsFunc(r.Members, func(m RouteMember) bool { return m.ID == "" }) {
		return errors.New("a member has no id")
	}
	for partition, owners := range r.Owners {
		if len(owners) == 0 || slices.Min(owners) < 0 || slices.Max(owners) >= len(r.Members) {
			return fmt.Errorf("the owners of partition %d are missing or are not members", partition)
		}
	}
	return nil
}

// AppendCoordinators appends the owners of a key to dst as indices into r.Members, starting with the best
// coordinator for the kind of request. n is the n_val of the key's bucket. If n_val is unknown, pass 1, because the
// first owner is an owner for every n_val.
func (r *Routes) AppendCoordinators(dst []int, key Key, n int, kind RequestKind) []int {
	hash := key.hash()
	partition, _ := bits.Mul64(hash, uint64(len(r.Owners))) // the top bits of the hash
	owners := r.Owners[partition]
	owners = owners[:min(max(n, 1), len(owners))]
	first := 0
	switch kind {
	case ReadRequest:
		first = rand.N(len(owners))
	case WriteRequest:
		first = int(hash % uint64(len(owners)))
	}
	return append(append(dst, owners[first:]...), owners[:first]...)
}
