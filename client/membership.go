package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// MemberChange describes a membership change for [Client.ChangeMembers] and [Client.PlanChange]. It
// identifies each node by name or UUID.
type MemberChange struct {
	// Join lists the nodes to add. They must be waiting to join; see [Change.Waiting].
	Join []string `json:"join,omitempty"`
	// Leave lists the members that transfer their data and then leave the cluster.
	Leave []string `json:"leave,omitempty"`
	// Remove lists permanently dead members to force-remove. The cluster does not wait for them, so
	// data that only they stored is lost.
	Remove []string `json:"remove,omitempty"`
	// Weight sets the weights of members. A member's share of the partitions is proportional to its
	// weight.
	Weight map[string]int `json:"weight,omitempty"`
	// Zone assigns members to failure domains, such as racks.
	Zone map[string]string `json:"zone,omitempty"`
	// N sets the cluster's number of replicas of each key, and NPerZone sets that number for every zone. At most one may be set.
	N        int `json:"n,omitempty"`
	NPerZone int `json:"n_per_zone,omitempty"`
	// Force starts the change even if a member lacks the disk space for it, if acknowledged writes
	// may be lost, or if a majority of the members is lost. Make sure that removed members are
	// really down and not just partitioned, or the cluster will split in two.
	Force bool `json:"force,omitempty"`
}

// Change is the progress of a membership change. [Client.Change] returns it.
type Change struct {
	// Open is true while a change is in progress.
	Open bool `json:"open"`
	// Stage is "none" or the current stage of the change. The stages are "beginning" (members learn
	// of the change), "copying" (the new owners receive data), "switching" (reads move to the new
	// owners) and "handover" (leaving members send their remaining data).
	Stage string `json:"stage"`
	// Waits explains what the current or next change is waiting for. It is empty if nothing is
	// blocked.
	Waits string `json:"waits"`
	// Paused is true if an operator has paused rebalancing; see [Client.PauseCopying].
	Paused bool `json:"paused"`
	// Limit is the rate limit that [Client.LimitCopying] has set, in objects per second for each
	// member. It is 0 if there is none.
	Limit float64 `json:"limit"`
	// MinBytesPerSecond is the minimum that [Client.SpeedUpCopying] has set, or 0.
	MinBytesPerSecond int64 `json:"min_bytes_per_second,omitempty"`
	// CurrentLimit is the number of objects per second that the responding node allows now, unless
	// copying is paused.
	CurrentLimit float64 `json:"current_limit,omitempty"`
	// Joining and Leaving are the names of the members that the change adds and removes.
	Joining []string `json:"joining"`
	Leaving []string `json:"leaving"`
	// Copies is the number of partition replicas that the "copying" stage must transfer or verify.
	Copies int `json:"copies"`
	// Left is how many of those replicas remain, or nil if that is unknown.
	Left *int `json:"left"`
	// Rate is the average number of partition replicas completed per second in this stage, or nil
	// if that is unknown.
	Rate *float64 `json:"copies_per_second"`
	// Seconds is the estimated remaining time, or nil if that is unknown.
	Seconds *float64 `json:"seconds_left"`
	// Waiting lists the nodes that have asked to join the cluster.
	Waiting []Waiter `json:"waiting"`

	// Replacing lists the replacements in progress. Their nodes also appear in Joining and Leaving.
	Replacing []Replacement `json:"replacing"`

	// Raw is the whole response, including fields that this type does not have.
	Raw json.RawMessage `json:"-"`
}

// Waiter is a node that is waiting to join the cluster.
type Waiter struct {
	Name     string `json:"name"`
	UUID     string `json:"uuid"`
	Replaces string `json:"replaces"` // the member that the node will replace, if any
	// Needs is the action that an operator must take for the node: "commit", "replace" or
	// "nothing".
	Needs string `json:"needs"`
}

// Change returns the progress of the current membership change, and the nodes that are waiting to
// join.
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

// PlanChange returns the plan for a membership change without starting the change. The plan is the
// JSON response of POST /cluster/change, which describes the data that would move and the risks.
func (c *Client) PlanChange(ctx context.Context, change MemberChange) (json.RawMessage, error) {
	resp, err := c.postJSON(ctx, changePath, struct {
		MemberChange
		Plan bool `json:"plan"`
	}{change, true}, false)
	if err != nil {
		return nil, err
	}
	return resp.body, nil
}

// ChangeMembers starts a membership change. It returns when the members have agreed on the change,
// and does not wait for rebalancing. Use [Client.Change] to follow the progress. After an
// [*IndeterminateError], the change may have started.
func (c *Client) ChangeMembers(ctx context.Context, change MemberChange) error {
	_, err := c.postJSON(ctx, changePath, change, true)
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

// ReplaceMember tells a node that is waiting to join to replace a dead member. Both are identified
// by name or UUID. If node is empty, it is the waiting node that has the same name as the member.
// Use [Client.Change] to follow the progress. The call can safely be repeated.
func (c *Client) ReplaceMember(ctx context.Context, member, node string) (*Replacement, error) {
	query := url.Values{"member": {member}}
	if node != "" {
		query.Set("with", node)
	}
	resp, err := c.do(ctx, call{method: http.MethodPost, path: changePath + "/replace", query: query, accept: "application/json", write: true})
	if err != nil {
		return nil, err
	}
	if resp.status != http.StatusAccepted {
		return nil, resp.statusError()
	}
	r := &Replacement{}
	if err := json.Unmarshal(resp.body, r); err != nil {
		return nil, fmt.Errorf("client: decode the response from %s/replace: %w", changePath, err)
	}
	return r, nil
}

// CancelChange cancels the membership change that is in progress. That is possible until the
// "copying" stage ends. After that stage, or if no change is in progress, the error is a
// [*StatusError] with status 409.
func (c *Client) CancelChange(ctx context.Context) error {
	_, err := c.postJSON(ctx, changePath+"/cancel", struct{}{}, true)
	return err
}

// PauseCopying pauses rebalancing and repair on all members until [Client.ResumeCopying] is called.
func (c *Client) PauseCopying(ctx context.Context) error {
	_, err := c.postJSON(ctx, changePath+"/pause", struct{}{}, true)
	return err
}

// ResumeCopying resumes rebalancing and repair after [Client.PauseCopying].
func (c *Client) ResumeCopying(ctx context.Context) error {
	_, err := c.postJSON(ctx, changePath+"/resume", struct{}{}, true)
	return err
}

// LimitCopying limits the number of objects per second that each member transfers for rebalancing
// and repair. A limit of 0 removes the limit.
func (c *Client) LimitCopying(ctx context.Context, objectsPerSecond float64) error {
	_, err := c.postJSON(ctx, changePath+"/throttle", map[string]float64{"objects_per_second": objectsPerSecond}, true)
	return err
}

// SpeedUpCopying makes each member allow at least the given rate for rebalancing and repair, even if
// clients slow down. It replaces the limit of [Client.LimitCopying], and any call of that method
// removes the minimum.
func (c *Client) SpeedUpCopying(ctx context.Context, minBytesPerSecond int64) error {
	_, err := c.postJSON(ctx, changePath+"/throttle", map[string]int64{"min_bytes_per_second": minBytesPerSecond}, true)
	return err
}

const changePath = "/cluster/change"

// postJSON posts body to a path of the admin API, and returns an error unless the status is 2xx. If
// write is true, a lost response results in an IndeterminateError.
func (c *Client) postJSON(ctx context.Context, path string, body any, write bool) (*response, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("client: encode the request for %s: %w", path, err)
	}
	header := http.Header{"Content-Type": {"application/json"}}
	resp, err := c.do(ctx, call{method: http.MethodPost, path: path, header: header, accept: "application/json", body: data, write: write})
	if err != nil {
		return nil, err
	}
	if resp.status < 200 || resp.status > 299 {
		return nil, resp.statusError()
	}
	return resp, nil
}
