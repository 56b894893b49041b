package job

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"time"

	"cartwheel/client"
)

// A Position says how far a job has come. It is only a claim: the job that continues from it must verify all the work
// that it skips.
type Position struct {
	Cluster string   // the id of the cluster; see [Runner.ClusterID]
	Input   uint64   // identifies all that decides the result; see [HashInput]
	Done    uint64   // the finished work, in the job's own unit
	State   []uint64 // whatever else the job needs in order to continue
}

// These errors say why a job cannot continue from a position.
var (
	ErrOtherCluster = errors.New("the interrupted job ran on another cluster")
	ErrOtherInput   = errors.New("the interrupted job had another input, bucket or flags")
	ErrNotPosition  = errors.New("the text is not a position that an interrupted job has recorded")
)

// ClusterID returns the id of the cluster that c is connected to. Any token may read it.
func (r *Runner) ClusterID(ctx context.Context, retryFor time.Duration, c *client.Client) (string, error) {
	view, err := r.Cluster(ctx, retryFor, c)
	if err != nil {
		return "", err
	}
	return view.ID, nil
}

// Cluster is like ClusterID, but returns a node's whole view of the cluster.
func (r *Runner) Cluster(ctx context.Context, retryFor time.Duration, c *client.Client) (view *client.Cluster, err error) {
	err = r.Retry(ctx, retryFor, func() (err error) {
		view, err = c.Cluster(ctx)
		if errors.Is(err, client.ErrUnreachable) && r.served.Load() == 0 {
			return Permanent(err) // The endpoint is probably mistyped.
		}
		if err == nil && view.ID == "" {
			return Transient(errors.New("the node has not joined a cluster yet"))
		}
		return err
	})
	return view, err
}

// HashInput returns the Input of a position whose job is described by fields.
func HashInput(fields ...string) uint64 {
	var text []byte
	for _, field := range fields {
		text = binary.AppendUvarint(text, uint64(len(field)))
		text = append(text, field...)
	}

	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// Check returns an error unless p belongs to a job with this cluster and input.
func (p Position) Check(cluster string, input uint64) error {
	if p.Cluster != cluster {
		return fmt.Errorf("%w: its cluster has the id %s, and this one has the id %s", ErrOtherCluster, p.Cluster, cluster)
	}
	if p.Input != input {
		return ErrOtherInput
	}
	return nil
}

// String returns the position as one word that needs no quoting in a shell. It ends with a checksum, so that a typing
// error or a torn line is noticed.
func (p Position) String() string {
	text := p.Cluster
	for _, n := range append([]uint64{p.Input, p.Done}, p.State...) {
		text += "." + strconv.FormatUint(n, 16)
	}
	return fmt.Sprintf("%s.%08x", text, crc32.ChecksumIEEE([]byte(text)))
}

// ParsePosition is the inverse of [Position.String].
func ParsePosition(text string) (Position, error) {
	text = strings.TrimSpace(text)
	fields := strings.Split(text, ".")
	if len(fields) < 4 {
		return Position{}, ErrNotPosition
	}

	var numbers []uint64
	for _, field := range fields[1 : len(fields)-1] {
		n, err := strconv.ParseUint(field, 16, 64)
		if err != nil {
			return Position{}, ErrNotPosition
		}
		numbers = append(numbers, n)
	}

	p := Position{Cluster: fields[0], Input: numbers[0], Done: numbers[1]}
	p.State = append(p.State, numbers[2:]...)
	if p.String() != text {
		return Position{}, ErrNotPosition
	}
	return p, nil
}
