package cas

import (
	"encoding/binary"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
)

// submitLeased submits a put with a lease that starts now and cannot be renewed. It returns an error
// if the proposer refuses the lease, which tells the sender that nothing was stored.
func (n *testNode) submitLeased(proposer *testNode, body string, length time.Duration) ([]byte, error) {
	payload := binary.AppendUvarint([]byte{0}, uint64(time.Now().UnixMicro()))
	payload = binary.AppendUvarint(payload, uint64(length.Microseconds()))
	payload = append(payload, encodeSubmit(testKey.Name(), new(proposedPut(body)), testTimeout)...)

	return n.call(n.c.t.Context(), proposer.uuid(), cluster.KindSubmit, payload)
}

func TestExpiredLeaseIsRefusedOnlyIfNothingWasProposed(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		first.do(put("a")).must(t, register.Applied)

		if _, err := second.submitLeased(first, "b", oneWay/2); err == nil || err == errNoReply {
			t.Errorf("a write whose lease has expired on the way has the error %v, want a refusal", err)
		}
		first.do(get()).mustRead(t, "a")

		// This lease expires while the other owners refuse the proposal.
		second.promise(9)
		third.promise(9)
		response, err := second.submitLeased(first, "c", roundTrip)
		if err != nil {
			t.Fatalf("a proposed write was refused: %q", err)
		}
		if _, failure := decodeSubmitReply(response); failure == nil || !failure.MayBeApplied {
			t.Errorf("a proposed write has the error %#v, want an unknown outcome", failure)
		}
	})
}
