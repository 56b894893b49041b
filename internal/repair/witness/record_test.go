package witness

import (
	"slices"
	"testing"
)

func TestOnlyACommitBeyondTheEndOfItsRunIsProof(t *testing.T) {
	ends := []Position{{7, 10}, {5, 20}}
	for seen, want := range map[Position]int{{7, 9}: -1, {7, 10}: -1, {7, 11}: 0, {5, 11}: -1, {5, 21}: 1, {9, 99}: -1} {
		if got := firstTruncated(ends, []Position{seen}); got != want {
			t.Errorf("firstTruncated(%v) = %d, want %d", seen, got, want)
		}
	}
}

func TestListsKeepTheHighestCommitOfTheLatestRuns(t *testing.T) {
	var list []Position
	for _, p := range []Position{{1, 5}, {2, 8}, {3, 4}, {2, 9}, {2, 7}, {}} {
		list, _ = withPosition(list, p, 2)
	}
	if want := []Position{{2, 9}, {3, 4}}; !slices.Equal(list, want) {
		t.Errorf("got %v, want %v", list, want)
	}
}
