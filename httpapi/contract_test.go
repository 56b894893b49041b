package httpapi_test

import (
	"time"

	"cartwheel/httpapi"
)

// These are the names, limits and texts that the black-box tests expect. They repeat private
// constants of the route groups, so a change there must be repeated here.
const (
	policyHeader = "Content-Security-Policy"

	maxWarningBytes       = 1024
	maxChangeRequestBytes = 128 << 10
	listBufferBytes       = 256 << 10 // buffered before a list starts to be sent
	maxLargeBatchLines    = 16        // lines in flight before the size of their values is known

)

// peerStatus is the part of a member's status response that the tests fake.
type peerStatus struct {
	About  peerDisk          `json:"about"`
	Change *httpapi.Progress `json:"change,omitempty"`
}

type peerDisk struct {
	DiskUsed  *float64 `json:"disk_used"`
	DiskFree  *float64 `json:"disk_free"`
	DiskFloor *float64 `json:"disk_floor"`
}

// expireStatusCache waits until the API requests the status of the members again. It must be called
// in a synctest bubble.
func expireStatusCache() { time.Sleep(time.Second) }
