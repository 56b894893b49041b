package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// Tombstones says how many deleted keys still have a record in the cluster, and why.
type Tombstones struct {
	Keys     int64              `json:"tombstones"` // each deleted key once
	Expiring int64              `json:"expiring"`   // keys with a value that has an end, be it past or not
	Oldest   time.Time          `json:"oldest"`     // no tombstone is older; zero if there is none
	Complete bool               `json:"complete"`   // false: some member has not answered or counted, so there may be more
	Waits    []string           `json:"waits"`      // why they are not reaped yet, for people
	Members  []MemberTombstones `json:"members"`

	// Raw is the whole answer, with what this type does not have.
	Raw json.RawMessage `json:"-"`
}

// MemberTombstones counts the records of one member.
type MemberTombstones struct {
	Name     string `json:"name"`
	Counted  bool   `json:"counted"` // false: it has not answered, or is still counting
	Records  int64  `json:"tombstones"`
	Expiring int64  `json:"expiring"`
	Reaped   uint64 `json:"reaped"`    // since its start
	SetAside uint64 `json:"set_aside"` // since its start: records whose values may have been reaped while it had an old directory
}

// Tombstones asks one node, which asks all members.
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
