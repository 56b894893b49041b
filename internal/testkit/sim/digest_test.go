package sim

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDigestCoversMessagesAndResults(t *testing.T) {
	type history struct {
		delay          time.Duration
		from, to, data string
		acknowledged   int
		failed         bool
	}
	digestOf := func(h history) (digest string) {
		synctest.Test(t, func(t *testing.T) {
			d := newDigestingTest(&expectedFailure{TB: t, failed: h.failed})
			time.Sleep(h.delay)
			messageObserver(d)(h.from, h.to, []byte(h.data))
			digest = d.finish(Outcome{Acknowledged: h.acknowledged})
		})
		return digest
	}

	seen := map[string]history{}
	histories := []history{{}, {delay: 1}, {from: "a"}, {to: "a"}, {data: "a"}, {data: "b"}, {acknowledged: 1}, {failed: true}}
	for _, h := range histories {
		digest := digestOf(h)
		if digestOf(h) != digest {
			t.Errorf("%+v has two digests", h)
		}
		if other, isTaken := seen[digest]; isTaken {
			t.Errorf("%+v and %+v have the same digest", h, other)
		}
		seen[digest] = h
	}
}
