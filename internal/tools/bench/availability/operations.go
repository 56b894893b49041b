package availability

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// version is what a write stores, in a form for each kind of key.
type version struct {
	text      string // the value of a plain object, or the element of a set
	increment int
}

// The increments differ so much that a repeated preparation cannot pass for the write of a probe.
var (
	beforeFault = version{text: "before the fault", increment: 1}
	duringFault = version{text: "during the fault", increment: 1000}
)

// store writes a version to a key of the workload's data type. vclock may be nil.
func (p *Probe) store(ctx context.Context, c *load.Client, key string, v version, vclock []byte) error {
	switch p.Workload.DataType() {
	case workload.Counter:
		return c.Post(ctx, key, fmt.Appendf(nil, `{"increment":%d}`, v.increment))
	case workload.Set:
		return c.Post(ctx, key, fmt.Appendf(nil, `{"add":%q}`, v.text))
	}
	return c.Put(ctx, key, []byte(v.text), vclock)
}

// write executes the workload's kind of write.
func (p *Probe) write(ctx context.Context, c *load.Client, key string) error {
	if !p.Workload.Has(workload.Update) {
		return p.store(ctx, c, key, duringFault, nil)
	}

	_, vclock, err := c.Get(ctx, key)
	if err != nil && !errors.Is(err, load.ErrNotFound) {
		return err
	}
	return p.store(ctx, c, key, duringFault, vclock)
}

// readBack reads a key, and reports whether the response includes the probe's write.
func (p *Probe) readBack(ctx context.Context, c *load.Client, key string) (fresh bool, err error) {
	body, _, err := c.Get(ctx, key)
	switch {
	case errors.Is(err, load.ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	case c.HasSiblings(): // The key has only two versions, so the siblings are those two.
		return true, nil
	case p.Workload.DataType() != workload.Counter:
		return bytes.Contains(body, []byte(duringFault.text)), nil
	}

	var counter struct{ Value int }
	if err := json.Unmarshal(body, &counter); err != nil {
		return false, fmt.Errorf("%w: %w", load.ErrMalformed, err)
	}
	return counter.Value >= duringFault.increment, nil
}
