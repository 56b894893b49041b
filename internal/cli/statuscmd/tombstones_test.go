package statuscmd_test

import (
	"fmt"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestTombstonesExitsWith7IfACountIsMissing(t *testing.T) {
	for isComplete, want := range map[bool]int{true: exit.OK, false: exit.Partial} {
		clitest.ServeJSON(t, "/cluster/tombstones", fmt.Sprintf(`{"tombstones":1,"complete":%v}`, isComplete))
		if got := clitest.Run(t, "", "tombstones"); got.Code != want || got.Stdout == "" {
			t.Errorf("complete %v: %+v", isComplete, got)
		}
	}
}
