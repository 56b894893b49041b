package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// Scrub is the progress and the results of the members' scrubs. A scrub reads all of a member's
// data and verifies its checksums to find corruption.
type Scrub struct {
	Members []MemberScrub `json:"members"`

	// Raw is the whole response, including fields that this type does not have.
	Raw json.RawMessage `json:"-"`
}

// MemberScrub is the scrub status of one member.
type MemberScrub struct {
	Name       string     `json:"name"`
	Error      string     `json:"error"` // why the member did not report, or why its scrub is stalled
	Partitions int        `json:"partitions"`
	Round      ScrubRound `json:"round"`      // the current round; zero if the member did not report
	Last       ScrubRound `json:"last"`       // the last completed round; zero if there is none
	Repairing  int        `json:"repairing"`  // the number of partitions that are waiting for repair from other replicas
	Unrepaired int        `json:"unrepaired"` // the number of tables and records that are still corrupt
	DataLoss   int        `json:"data_loss"`  // the number of unacknowledged data loss reports that the member knows of
}

// ScrubRound is one pass of a scrub over all of a member's data.
type ScrubRound struct {
	Began          time.Time `json:"began"`
	Ended          time.Time `json:"ended"`
	Forced         bool      `json:"forced"` // the round was started by Client.ScrubNow
	Done           int       `json:"done"`   // the number of partitions that have been checked
	Records        int64     `json:"records"`
	DamagedRecords int       `json:"damaged_records"`
	DamagedTables  int       `json:"damaged_tables"`
}

const scrubPath = "/cluster/scrub"

// Scrub returns the scrub status of every member. It succeeds even if a member is down, so check
// [MemberScrub.Error].
func (c *Client) Scrub(ctx context.Context) (*Scrub, error) {
	var raw json.RawMessage
	if err := c.GetJSON(ctx, scrubPath, nil, &raw); err != nil {
		return nil, err
	}
	return decodeScrub(raw)
}

// ScrubNow starts a scrub on every member that responds, except on members that are still running a
// scrub from an earlier ScrubNow. It does not wait for the scrubs to finish. Use [Client.Scrub] to
// follow their progress.
func (c *Client) ScrubNow(ctx context.Context) (*Scrub, error) {
	resp, err := c.postJSON(ctx, scrubPath, struct{}{}, false) // the request is idempotent
	if err != nil {
		return nil, err
	}
	return decodeScrub(resp.body)
}

func decodeScrub(raw json.RawMessage) (*Scrub, error) {
	v := &Scrub{Raw: raw}
	if err := json.Unmarshal(raw, v); err != nil {
		return nil, fmt.Errorf("client: decode the response from %s: %w", scrubPath, err)
	}
	return v, nil
}
