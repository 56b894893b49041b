package recovery

import (
	"errors"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/synctrace"
)

// The store drops the values as soon as Add has returned, so the archive has their only copy.
func TestSyncOrderOfTheQuarantine(t *testing.T) {
	synctrace.Check(t, func(t *testing.T, dir string) func() error {
		q := newTestQuarantine(t)
		q.dataDir = dir
		return func() error {
			return errors.Join(q.Add([]cluster.Item{itemWith("a")}), q.Add([]cluster.Item{itemWith("b")}))
		}
	}, `
		mkdir set-aside
		write set-aside/*.cwb
		sync set-aside
		sync .
		write set-aside/*.cwb
		sync set-aside/*.cwb
		write set-aside/*.cwb
		sync set-aside/*.cwb
		return`)
}
