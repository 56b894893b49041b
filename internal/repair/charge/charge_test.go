package charge

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) {
	formattest.Check(t, []formattest.Case{
		{Name: "request", Value: request{Units: 1, AreWrites: true}, JSON: `{"units": 1, "writes": true}`},
		{Name: "receipt", Value: receipt{Counted: 1, Pause: 2}, JSON: `{"counted": 1, "pause": 2}`},
	})
}

func TestThisNodePaysForAnOlderMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Charger{
			Call: func(context.Context, string, cluster.Kind, []byte) ([]byte, error) {
				return nil, cluster.ErrUnknownKind
			},
			Throttle: throttle.New(throttle.Config{Floor: 100, Ceiling: 100}),
		}

		start := time.Now()
		err := c.Members(t.Context(), map[string]int{"a": 1000, "b": 1000})
		if took := time.Since(start); err != nil || took < 17*time.Second || took > 20*time.Second {
			t.Errorf("2,000 units at 100 per second took %v: %v", took, err)
		}
	})
}
