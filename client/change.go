package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// MemberChange is a change of the members. They are called by name or uuid.
type MemberChange struct {
	Join   []string          `json:"join,omitempty"`   // of the nodes that wait for it, see Change.Waiting
	Leave  []string          `json:"leave,omitempty"`  // they hand over what they have
	Remove []string          `json:"remove,omitempty"` // they are dead for ever; nobody waits for them, and what only they had is lost
	Weight map[string]int    `json:"weight,omitempty"`
	Zone   map[string]string `json:"zone,omitempty"`
	Force  bool              `json:"force,omitempty"` // also if a disk has no room for it, acknowledged writes may be lost, or a majority is
}

// Change says how far a change of the members is.
type Change struct {
	Open    bool     `json:"open"`
	Stage   string   `json:"stage"`  // "none", "beginning", "copying", "switching" or "handover"
	Waits   string   `json:"waits"`  // for what the change, or the next one, waits; empty: for nothing
	Paused  bool     `json:"paused"` // an operator lets members copy nothing
	Limit   float64  `json:"limit"`  // objects per second that each member copies at most; 0: an operator has set none
	Joining []string `json:"joining"`
	Leaving []string `json:"leaving"`
	Copies  int      `json:"copies"`            // of partitions that are compared or made, while the stage is copying
	Left    *int     `json:"left"`              // of them; nil: not known
	Rate    *float64 `json:"copies_per_second"` // since the copying began; nil: not known
	Seconds *float64 `json:"seconds_left"`      // at the present rate; nil: not known
	Waiting []Waiter `json:"waiting"`

	Replacing []Replacement `json:"replacing"` // both nodes of each pair are also in Joining and Leaving

	// Raw is the whole answer, with what this type does not have.
	Raw json.RawMessage `json:"-"`
}

// Waiter is a node that waits to join.
type Waiter struct {
	Name     string `json:"name"`
	UUID     string `json:"uuid"`
	Replaces string `json:"replaces"` // the member whose place it takes; empty: none
	// Needs is what an operator must do for the node: "commit", "replace" or "nothing". It is empty if older members do not report it.
	Needs string `json:"needs"`
}

// Change asks how far a change of the members is.
func (c *Client) Change(ctx context.Context) (*Change, error) {
	v := &Change{}
	if err := c.GetJSON(ctx, changePath, nil, &v.Raw); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(v.Raw, v); err != nil {
		return nil, fmt.Errorf("client: decode the response from %s: %w", changePath, err)
	}
	return v, nil
}

// PlanChange returns what a change would do, as POST /cluster/change tells it. Nothing begins.
func (c *Client) PlanChange(ctx context.Context, change MemberChange) (json.RawMessage, error) {
	rep, err := c.changeMembers(ctx, changePath, struct {
		MemberChange
		Plan bool `json:"plan"`
	}{change, true}, false)
	if err != nil {
		return nil, err
	}
	return rep.body, nil
}

// ChangeMembers begins a change and returns once the members have agreed on it; Change tells how it goes on. After an
// *IndeterminateError it may have begun.
func (c *Client) ChangeMembers(ctx context.Context, change MemberChange) error {
	_, err := c.changeMembers(ctx, changePath, change, true)
	return err
}

// Replacement describes a node that is replacing a member.
type Replacement struct {
	Node     string `json:"node"`
	Replaces string `json:"replaces"`
	// ReplacesUUID is set only in Change.Replacing.
	ReplacesUUID string `json:"replaces_uuid,omitempty"`
	Risk         string `json:"risk,omitempty"` // the possible data loss for which the members delay the replacement; empty if none
}

// ReplaceMember tells a node that is waiting to join to replace a dead member. Both are identified by name or UUID, and an
// empty node means the waiting node with the member's name. Change reports the progress. The call can safely be repeated.
func (c *Client) ReplaceMember(ctx context.Context, member, node string) (*Replacement, error) {
	query := url.Values{"member": {member}}
	if node != "" {
		query.Set("with", node)
	}
	rep, err := c.do(ctx, call{method: http.MethodPost, path: changePath + "/replace", query: query, accept: "application/json", write: true})
	if err != nil {
		return nil, err
	}
	if rep.status != http.StatusAccepted {
		return nil, rep.statusError()
	}
	r := &Replacement{}
	if err := json.Unmarshal(rep.body, r); err != nil {
		return nil, fmt.Errorf("client: decode the response from %s/replace: %w", changePath, err)
	}
	return r, nil
}

// CancelChange gives the open change up. That is possible while members copy.
func (c *Client) CancelChange(ctx context.Context) error {
	_, err := c.changeMembers(ctx, changePath+"/cancel", struct{}{}, true)
	return err
}

// PauseCopying lets all members copy nothing, for changes or to mend copies, until ResumeCopying.
func (c *Client) PauseCopying(ctx context.Context) error {
	_, err := c.changeMembers(ctx, changePath+"/pause", struct{}{}, true)
	return err
}

// ResumeCopying ends what PauseCopying began.
func (c *Client) ResumeCopying(ctx context.Context) error {
	_, err := c.changeMembers(ctx, changePath+"/resume", struct{}{}, true)
	return err
}

// LimitCopying lets each member copy so many objects per second at most; 0 ends that.
func (c *Client) LimitCopying(ctx context.Context, objectsPerSecond float64) error {
	_, err := c.changeMembers(ctx, changePath+"/throttle", map[string]float64{"objects_per_second": objectsPerSecond}, true)
	return err
}

const changePath = "/cluster/change"

func (c *Client) changeMembers(ctx context.Context, path string, body any, write bool) (*reply, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("client: encode the membership change: %w", err)
	}
	header := http.Header{"Content-Type": {"application/json"}}
	rep, err := c.do(ctx, call{method: http.MethodPost, path: path, header: header, accept: "application/json", body: data, write: write})
	if err != nil {
		return nil, err
	}
	if rep.status < 200 || rep.status > 299 {
		return nil, rep.statusError()
	}
	return rep, nil
}
