package load

import (
	"context"
	"os"
	"testing"

	"cartwheel/internal/tools/bench/workload"
)

func TestRunStartsUnlessAllConnectionsTimeOut(t *testing.T) {
	for _, accepted := range []int{0, 1} {
		connect := func(_ context.Context, i int) (Operate, error) {
			operate := func(context.Context, workload.Op) error { return nil }
			if i < accepted {
				return operate, nil
			}
			return operate, os.ErrDeadlineExceeded
		}

		r := &Run{Config: Config{Connect: connect, Clients: 3}}
		if _, err := r.connectWorkers(t.Context()); (err == nil) != (accepted > 0) {
			t.Errorf("with %d accepted connections, the error is %v", accepted, err)
		}
	}
}
