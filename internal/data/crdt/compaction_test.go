package crdt

import (
	"fmt"
	"strings"
	"testing"
)

// These tests show why no command compacts a map by removing its counters and adding their values again (decision 0001).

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

// A lock would not help. One compaction of an aged map removes more shares than maxCancellations, so a share that another
// replica continues at the same time counts in full, in addition to its copy.
func TestOneCompactionOfManySharesDoublesACounter(t *testing.T) {
	const counters = 100
	var fields []string
	for i := range counters {
		fields = append(fields, fmt.Sprintf(`"n%02d_counter"`, i))
	}
	each := func(amount int) string {
		value := fmt.Sprintf(":%d", amount)
		return "{" + strings.Join(fields, value+",") + value + "}"
	}

	for restarts, isExact := range map[int]bool{5: true, 2 * maxCancellations / counters: false} {
		a, b, _ := newReplicas(t, Map)
		a.apply(`{"update":` + each(100) + `}`)
		b.merge(a)
		for i := range restarts {
			b.restart(uint64(10 + i))
			b.apply(`{"update":` + each(1) + `}`)
		}
		a.merge(b)

		b.apply(`{"remove":[`+strings.Join(fields, ",")+`],"update":`+each(100+restarts)+`}`, withContext(b.clock()), withID(1))
		a.apply(`{"update":` + each(1) + `}`)
		a.merge(b)

		if isExact {
			a.wantValue(each(101 + restarts))
		} else if got := jsonOf(a.read()); !strings.Contains(got, fmt.Sprintf(":%d,", 201+restarts)) {
			t.Errorf("no counter has counted its first share twice: %s", got)
		}
	}
}
