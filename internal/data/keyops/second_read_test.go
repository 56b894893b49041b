package keyops

import (
	"context"
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// shortFirstRead is a coordinator whose first read reaches only a majority that lacks the key.
type shortFirstRead struct {
	Coordinator
	reads int
}

func (c *shortFirstRead) Get(ctx context.Context, r quorum.GetRequest) (quorum.GetResult, error) {
	c.reads++
	if c.reads == 1 {
		return quorum.GetResult{Receipt: quorum.Receipt{N: 3, Replicas: 2, Primaries: 2}}, quorum.ErrTimeout
	}
	return c.Coordinator.Get(ctx, r)
}

// The put replaces only what its first read has found, so a complete second read is no remedy.
func TestPutWarnsIfOnlyItsSecondReadMeetsTheQuorum(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	f.op(Put, "1").wantSuccess()
	f.config.Coordinator = &shortFirstRead{Coordinator: f}

	put := f.op(Put, "2", returnBody)
	put.Replace = true
	put.RequestID = vclock.NewRequestID()
	put.Options.R = 3

	put.wantValues("1", "2").wantRemark(partialReadWarning)
}
