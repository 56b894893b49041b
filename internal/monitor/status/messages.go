package status

import (
	"encoding/json"
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/monitor/timeseries"
)

// statusEndpoint returns a member's description of itself and its recent time series.
var statusEndpoint = rpc.Endpoint[statusRequest, statusResponse]{
	Kind: cluster.KindConsoleStatus, Data: rpc.NoObjects,
	Request:  rpc.Codec[statusRequest]{Encode: rpc.JSON[statusRequest]().Encode, Decode: decodeStatusRequest},
	Response: rpc.JSON[statusResponse](),
}

type statusRequest struct {
	Since int64 `json:"since"` // selects the rows and events after this time, in Unix milliseconds
}

func decodeStatusRequest(payload []byte) (req statusRequest, err error) {
	if err := json.Unmarshal(payload, &req); err != nil {
		return req, fmt.Errorf("malformed status request: %w", err)
	}
	return req, nil
}

// statusResponse is a member's response to a statusRequest. Other versions may omit fields.
type statusResponse struct {
	Info   NodeInfo           `json:"about"`
	Change *Progress          `json:"change,omitempty"` // nil if the node does not support membership changes
	Rows   []timeseries.Row   `json:"rows,omitempty"`
	Events []timeseries.Event `json:"events,omitempty"`
}

// NodeInfo is a node's description of its process, disk and data. Sizes are in bytes, and a figure is
// nil if it is unknown.
type NodeInfo struct {
	Version  string   `json:"version"`
	Started  *float64 `json:"started"`   // the start of the process, in Unix seconds
	Memory   *float64 `json:"memory"`    // the resident memory of the process
	DiskUsed *float64 `json:"disk_used"` // the size of the tables, without the write-ahead log
	DiskFree *float64 `json:"disk_free"`
	// DiskReserve is the free-space reserve, below which the store becomes read-only.
	DiskReserve *float64 `json:"disk_floor"`
	// DiskRecoveryReserve is the part of that reserve that newly acquired partitions may still use.
	DiskRecoveryReserve *float64 `json:"disk_recovery_reserve"`

	ReadOnlyReason string   `json:"fenced"` // "" if the store accepts writes
	Unresponsive   []string `json:"silent"` // the names of members that are up but do not respond to the node
	Repair         Repair   `json:"repair"`
	Incarnations   []string `json:"runs"` // see [Snapshot]

	// These figures are nil while they are unknown. [Usage] explains the first two.
	Keys       *int64 `json:"keys"`
	DataBytes  *int64 `json:"data_bytes"`
	Tombstones *int64 `json:"tombstones"`
}
