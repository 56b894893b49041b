package reap

import (
	"fmt"
	"testing"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// BenchmarkFreedBytes reports the size of a freed record, also relative to the expired record.
func BenchmarkFreedBytes(b *testing.B) {
	for _, size := range []int{minFreedBytes, 10_000, 8_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			w := freeableUntil(testCutoff)
			w.Value = make([]byte, size)
			expired := vclock.Record{Object: objectWith(w)}

			var kept vclock.Record
			for b.Loop() {
				freed, _ := expired.Object.Freed(crdt.FreedMeta)
				kept, _ = expired.Merge(freed)
			}

			keptBytes := float64(len(kept.Append(nil)))
			b.ReportMetric(keptBytes, "kept-B")
			b.ReportMetric(keptBytes/float64(len(expired.Append(nil))), "kept/expired")
		})
	}
}
