package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// Tombstones reports how many deleted keys still have a record in the cluster, and why those
// records have not been reaped. [Client.Tombstones] returns it.
type Tombstones struct {
	Keys     int64     `json:"tombstones"` // the number of deleted keys, not counting replicas
	Expiring int64     `json:"expiring"`   // the number of keys with a value that has expired or will expire
	Oldest   time.Time `json:"oldest"`     // a lower bound on the time of the oldest tombstone; zero if there is none
	// Complete is false if a member has not responded or counted, so the counts may be too low.
	Complete bool               `json:"complete"`
	Waits    []string           `json:"waits"` // human-readable reasons why tombstones have not been reaped
	Members  []MemberTombstones `json:"members"`

	// Raw is the whole response, including fields that this type does not have.
	Raw json.RawMessage `json:"-"`
}

// MemberTombstones has the tombstone counts of one member.
type MemberTombstones struct {
	Name     string `json:"name"`
	Counted  bool   `json:"counted"` // false if the member did not respond or is still counting
	Records  int64  `json:"tombstones"`
	Expiring int64  `json:"expiring"`
	// Reaped is the number of records that the member has reaped since it started.
	Reaped uint64 `json:"reaped"`
	// SetAside is the number of records that the member has quarantined since it started, because
	// its data directory was stale and their values may have been deleted and reaped on other
	// members.
	SetAside uint64 `json:"set_aside"`
}

// Tombstones returns the tombstone counts of the whole cluster. The responding node collects them
// from all members.
func (c *Client) Tombstones(ctx context.Context) (*Tombstones, error) {
	t := &Tombstones{}
	if err := c.GetJSON(ctx, "/cluster/tombstones", nil, &t.Raw); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(t.Raw, t); err != nil {
		return nil, fmt.Errorf("client: decode the response from /cluster/tombstones: %w", err)
	}
	return t, nil
}
