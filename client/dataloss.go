package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// DataLoss is the cluster's record of lost data. [Client.DataLoss] returns it.
type DataLoss struct {
	Reports []LossReport `json:"reports"` // oldest first

	// Raw is the whole response, including fields that this type does not have.
	Raw json.RawMessage `json:"-"`
}

// LossReport describes one event in which acknowledged writes were lost, or may have been.
type LossReport struct {
	ID           string    `json:"id"`
	Time         time.Time `json:"time"`
	Member       string    `json:"member"`
	Cause        string    `json:"cause"`
	Certain      bool      `json:"certain"` // true if no other replica existed; otherwise only recent writes are at risk
	What         string    `json:"what"`    // a human-readable description
	Acknowledged bool      `json:"acknowledged"`
}

const dataLossPath = "/cluster/data-loss"

// DataLoss returns the reports of lost data, including those that have been acknowledged.
func (c *Client) DataLoss(ctx context.Context) (*DataLoss, error) {
	v := &DataLoss{}
	if err := c.GetJSON(ctx, dataLossPath, nil, &v.Raw); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(v.Raw, v); err != nil {
		return nil, fmt.Errorf("client: decode the response from %s: %w", dataLossPath, err)
	}
	return v, nil
}

// AcknowledgeDataLoss marks reports as acknowledged, so that they no longer fail health checks and
// backups. It restores nothing, and it is safe to repeat.
func (c *Client) AcknowledgeDataLoss(ctx context.Context, ids ...string) error {
	_, err := c.postJSON(ctx, dataLossPath+"/acknowledge", map[string][]string{"ids": ids}, false)
	return err
}
