package attempt

import "testing"

func TestKindSurvivesItsNumber(t *testing.T) {
	for number, want := range map[int]Kind{0: PossibleRetry, 1: First, 2: CertainRetry, 9: CertainRetry} {
		if got := Of(number); got != want {
			t.Errorf("attempt %d has the kind %d, want %d", number, got, want)
		}
		if got := Of(want.Number()); got != want {
			t.Errorf("the kind %d arrives at another node as %d", want, got)
		}
	}
}
