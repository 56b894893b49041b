package check

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strconv"
	"time"
)

// These are the values of Op.Type.
const (
	typeRun    = "run" // the first line, with the run's parameters
	typeRead   = "read"
	typeWrite  = "write"
	typeRetry  = "retry" // further attempts of a write to a data type, after the load phase
	typeFault  = "fault"
	typeMirror = "mirror" // the mirror's state of a key after a round of final reads; only the last one counts
	typeFeed   = "feed"   // the mirror's counts
	typeEnd    = "end"    // the last line, which marks the history as complete
)

// These are the values of Op.Outcome. The package comment defines them.
const (
	outcomeOK      = "ok"
	outcomeFail    = "fail"
	outcomeUnknown = "unknown"
)

// Op is one line of a history: a client's read or write, a fault, or the start or end of the run.
// Lines are written when operations finish, so the lines of one client are in the order in which it
// issued them.
type Op struct {
	Type     string `json:"type"`
	Workload string `json:"workload,omitempty"`
	Client   int    `json:"client"` // -1 for final reads, -2 for faults, -3 for retries
	Seq      int    `json:"seq"`    // increases within each client
	Key      string `json:"key,omitempty"`
	Level    string `json:"level,omitempty"`
	Start    int64  `json:"start"` // microseconds since the start of the run
	End      int64  `json:"end"`
	Outcome  string `json:"outcome,omitempty"`
	Status   int    `json:"status,omitempty"` // HTTP status, or 0 if there was no response
	Receipt  string `json:"receipt,omitempty"`
	Endpoint string `json:"endpoint,omitempty"` // the endpoint of the last attempt
	Error    string `json:"error,omitempty"`

	// The following fields describe a write.
	ID       string          `json:"id,omitempty"`       // CLIENT.SEQ, which is also the element added to a set
	Digest   string          `json:"digest,omitempty"`   // hash of the body
	Context  string          `json:"context,omitempty"`  // CLIENT.SEQ of the read that supplied the context; empty for a blind write
	Saw      []ObservedValue `json:"saw,omitempty"`      // the values that the read named in Context returned
	Count    int             `json:"count,omitempty"`    // the writer's new count, for a counter
	Attempts int             `json:"attempts,omitempty"` // attempts with the same request id
	Values   []ObservedValue `json:"values,omitempty"`   // the value or the siblings that a read returned
	Elements []string        `json:"elements,omitempty"` // the union of the siblings, for a read of a set
	// Counts holds the merged count of each writer, for a read of a counter.
	Counts map[string]int `json:"counts,omitempty"`
	Final  bool           `json:"final,omitempty"` // a read with r=all after the load phase
	Round  int            `json:"round,omitempty"` // the round of a final read; only a key's last round counts

	// The following fields occur only in the workloads on data types.
	RequestID string `json:"request_id,omitempty"` // the request id of all attempts of a write
	Remove    string `json:"remove,omitempty"`     // the element that a write removes; other writes to a set add their ID
	Value     int64  `json:"value,omitempty"`      // the value of the counter that a read returned

	// The following fields occur only in the workloads on linearizable keys, and Delete also in the workloads feed and quorums.
	Delete    bool   `json:"delete,omitempty"`
	IfVersion uint64 `json:"if_version,omitempty,string"`
	IfAbsent  bool   `json:"if_absent,omitempty"`
	// Version is the version that the operation created or found, or the fencing token of a lease.
	Version uint64 `json:"version,omitempty,string"`
	// HeldUntil is the last time at which the client knew that it held the lease that began at End.
	HeldUntil int64 `json:"held_until,omitempty"`

	// The following fields occur only in the workload quorums.
	Warning string `json:"warning,omitempty"` // the response's X-Cartwheel-Warning
	Repeat  int    `json:"repeat,omitempty"`  // numbers the repeats of a stale trial, from 1

	Fault string   `json:"fault,omitempty"` // the fault that was active from Start to End
	Nodes []string `json:"nodes,omitempty"` // the nodes that the fault affected

	Feed *FeedCounts `json:"feed,omitempty"`
	Run  *Info       `json:"run,omitempty"`

	cause error // the error of the last attempt, of which the history has only the text
}

// ObservedValue identifies one value that a read returned.
type ObservedValue struct {
	Tag    string `json:"tag"`
	ID     string `json:"id"` // the write's id, from the value's metadata
	Digest string `json:"digest"`
}

// Info holds the parameters of a run, which are the first line of its history.
type Info struct {
	Seed      uint64    `json:"seed"`
	Suffix    string    `json:"suffix"` // random part of the run's bucket names
	StartedAt time.Time `json:"began"`
	For       float64   `json:"for_seconds"`
	Clients   int       `json:"clients"`
	Rate      float64   `json:"rate"` // operations per second and client
	Endpoints []string  `json:"endpoints"`
	Workloads []string  `json:"workloads"`
	Buckets   []string  `json:"buckets"`
	Weak      bool      `json:"weak,omitempty"`
	// Zone is the only zone that received the load, if the endpoints are in several zones and N counts per zone.
	Zone string `json:"zone,omitempty"`
	// Quorums is set if the run has the workload quorums.
	Quorums *Quorums `json:"quorums,omitempty"`
}

// id returns the operation's identifier, CLIENT.SEQ.
func (o *Op) id() string { return strconv.Itoa(o.Client) + "." + strconv.Itoa(o.Seq) }

// isStrict reports whether the operation required a quorum of owners.
func (o *Op) isStrict() bool { return o.Level == levelStrict || o.Level == levelOwners }

// maxLine is the size limit in bytes for reading a line of a history. It is several times the
// longest line that a run writes.
const maxLine = 4 << 20

// errIncomplete is returned for a history that lacks its last line.
var errIncomplete = errors.New("check: the history is incomplete because its run was interrupted")

// ReadHistory returns an iterator over the operations of a history file. Each iteration opens the
// file again, and stops after the first error.
func ReadHistory(path string) iter.Seq2[Op, error] {
	return func(yield func(Op, error) bool) {
		f, err := os.Open(path)
		if err != nil {
			yield(Op{}, err)
			return
		}
		defer f.Close()
		decodeHistory(f)(yield)
	}
}

// decodeHistory returns a single-use iterator over the operations in r.
func decodeHistory(r io.Reader) iter.Seq2[Op, error] {
	return func(yield func(Op, error) bool) {
		lines := bufio.NewScanner(r)
		lines.Buffer(make([]byte, 0, 64<<10), maxLine)
		for n := 1; lines.Scan(); n++ {
			line := bytes.TrimSpace(lines.Bytes())
			if len(line) == 0 {
				continue
			}
			var op Op
			if err := json.Unmarshal(line, &op); err != nil {
				yield(Op{}, fmt.Errorf("line %d: %w", n, err))
				return
			}
			if !yield(op, nil) {
				return
			}
		}
		if err := lines.Err(); err != nil {
			yield(Op{}, fmt.Errorf("read the history: %w", err))
		}
	}
}

// validate returns an error if the line is too malformed to verify.
func (o *Op) validate() error {
	switch o.Type {
	case typeRun:
		if o.Run == nil {
			return errors.New(`the line of type "run" has no "run" field`)
		}
		for _, name := range o.Run.Workloads {
			if findWorkload(name) == nil {
				return fmt.Errorf("unknown workload %q", name)
			}
		}
		return nil
	case typeFeed:
		if o.Feed == nil {
			return errors.New(`the line of type "feed" has no "feed" field`)
		}
		return nil
	case typeMirror:
		if o.Workload != feedWorkload {
			return fmt.Errorf("the workload %q has no mirror", o.Workload)
		}
	case typeFault, typeEnd:
		return nil
	case typeRead, typeWrite, typeRetry:
	default:
		return fmt.Errorf("unknown operation type %q", o.Type)
	}
	if findWorkload(o.Workload) == nil {
		return fmt.Errorf("unknown workload %q", o.Workload)
	}
	if o.Outcome != outcomeOK && o.Outcome != outcomeFail && o.Outcome != outcomeUnknown {
		return fmt.Errorf("unknown outcome %q", o.Outcome)
	}
	if o.Key == "" || o.End < o.Start {
		return errors.New("an operation must have a key, and must not end before it starts")
	}
	if o.Final && o.Workload == quorumsWorkload {
		return errors.New("the workload quorums has no final reads")
	}
	if o.Type == typeWrite && o.ID != o.id() {
		return fmt.Errorf("the write %s has the mismatched id %q", o.id(), o.ID)
	}
	return nil
}
