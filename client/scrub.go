package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// Scrub says how far the members have read their disks again, and what they found.
type Scrub struct {
	Members []MemberScrub `json:"members"`

	// Raw is the whole answer, with what this type does not have.
	Raw json.RawMessage `json:"-"`
}

// MemberScrub is the scrub of one member.
type MemberScrub struct {
	Name       string     `json:"name"`
	Error      string     `json:"error"` // why it tells nothing, or why its round does not go on
	Partitions int        `json:"partitions"`
	Round      ScrubRound `json:"round"`      // under way; zero if the member tells nothing
	Last       ScrubRound `json:"last"`       // the last whole one; zero if there was none
	Repairing  int        `json:"repairing"`  // partitions that wait for the copies of other members
	Unrepaired int        `json:"unrepaired"` // tables and records that are still damaged
	DataLoss   int        `json:"data_loss"`  // reports of data loss that the member knows and that are not acknowledged
}

// ScrubRound is one reading of all that a member stores.
type ScrubRound struct {
	Began          time.Time `json:"began"`
	Ended          time.Time `json:"ended"`
	Forced         bool      `json:"forced"` // by ScrubNow
	Done           int       `json:"done"`   // partitions
	Records        int64     `json:"records"`
	DamagedRecords int       `json:"damaged_records"`
	DamagedTables  int       `json:"damaged_tables"`
}

const scrubPath = "/cluster/scrub"

// Scrub asks all members about their scrubs.
func (c *Client) Scrub(ctx context.Context) (*Scrub, error) {
	var raw json.RawMessage
	if err := c.GetJSON(ctx, scrubPath, nil, &raw); err != nil {
		return nil, err
	}
	return decodeScrub(raw)
}

// ScrubNow lets each member that answers begin a round, unless a forced one is under way there. It does not wait for
// the rounds.
func (c *Client) ScrubNow(ctx context.Context) (*Scrub, error) {
	rep, err := c.changeMembers(ctx, scrubPath, struct{}{}, false) // a repetition does no harm
	if err != nil {
		return nil, err
	}
	return decodeScrub(rep.body)
}

func decodeScrub(raw json.RawMessage) (*Scrub, error) {
	v := &Scrub{Raw: raw}
	if err := json.Unmarshal(raw, v); err != nil {
		return nil, fmt.Errorf("client: decode the response from %s: %w", scrubPath, err)
	}
	return v, nil
}
