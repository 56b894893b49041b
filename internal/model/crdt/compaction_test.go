package crdt

import (
	"fmt"
	"testing"
)

// This test shows why no command compacts a map by removing its counters and adding their values again
// (docs/design/causality.md#other-ways-to-keep-keys-small).

func compactTo(value int) string {
	return fmt.Sprintf(`{"remove":["n_counter"],"update":{"n_counter":%d}}`, value)
}

func incrementBy(amount int) string { return fmt.Sprintf(`{"update":{"n_counter":%d}}`, amount) }

// Two compactions that have read different values are different requests, even under one id. Both remove the same
// shares, and both add them again.
func TestConcurrentCompactionsDoubleACounter(t *testing.T) {
	for name, secondID := range map[string]int{"same id": 1, "different ids": 2} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := newReplicas(t, Map)
			a.apply(incrementBy(100))
			firstRead := a.clock()
			a.apply(incrementBy(1))
			b.merge(a)

			a.apply(compactTo(100), withContext(firstRead), withID(1))
			a.wantValue(`{"n_counter":101}`)
			b.apply(compactTo(101), withContext(b.clock()), withID(secondID))
			b.wantValue(`{"n_counter":101}`)

			a.merge(b)
			a.wantValue(`{"n_counter":201}`)
		})
	}
}
