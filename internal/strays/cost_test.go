package strays

import (
	"context"
	"fmt"
	"hash/crc32"
	"testing"
	"testing/synctest"
	"time"
)

// Trees compare leaves of several keys. A leaf differs as soon as one of its keys is deleted here.
func TestOwnDeletionsAreNoReasonToSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for i := range 4000 {
			names = append(names, fmt.Sprint("k", i))
		}
		c := newCluster(t, names...)
		leaf := func(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) % 1024 }
		c.h.cfg.Same = func(context.Context, string, uint16, int) (func(string) bool, error) {
			differs := map[uint32]bool{}
			for name := range c.last {
				differs[leaf(name)] = true
			}
			return func(name string) bool { return !differs[leaf(name)] }, nil
		}
		c.run(time.Minute)
		c.check(nil)
		c.wantSent(0)
	})
}
