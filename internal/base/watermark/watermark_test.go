package watermark

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// The position is always the start of the first piece that is not complete.
func TestPositionPrecedesEveryIncompletePiece(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		tracker := New(0)
		var isComplete []bool
		var inFlight []func()

		for range 100 {
			if len(inFlight) == 0 || random.IntN(2) == 0 {
				piece := len(isComplete)
				isComplete = append(isComplete, false)
				finish := tracker.Add(piece + 1)
				inFlight = append(inFlight, func() {
					isComplete[piece] = random.IntN(30) > 0
					finish(isComplete[piece])
				})
			} else {
				i := random.IntN(len(inFlight))
				inFlight[i]()
				inFlight = slices.Delete(inFlight, i, i+1)
			}

			want := slices.Index(append(slices.Clone(isComplete), false), false)
			if got, isAtEnd := tracker.Position(); got != want || isAtEnd != (want == len(isComplete)) {
				t.Fatalf("seed %d: got %d, %t for the pieces %v", seed, got, isAtEnd, isComplete)
			}
		}
	}
}

func TestPiecesAfterAFailureTakeNoMemory(t *testing.T) {
	tracker := New(0)
	for end := range 1000 {
		tracker.Add(end + 1)(false)
	}

	if n := tracker.unfinished.Len(); n != 1 {
		t.Errorf("the tracker keeps %d pieces", n)
	}
}
