package bulk

import (
	"errors"
	"testing"
)

func TestResumedLoadReplacesNoValueThatMayFollowAReapedDelete(t *testing.T) {
	c := comparison{replace: true, isResumed: true, hasValue: true}
	if next, err := c.decide(); next != writeRecord || err != nil {
		t.Errorf("without reaping, the result is %v, %v", next, err)
	}

	c.mayBeReaped = true
	if next, err := c.decide(); next != writeNothing || !errors.Is(err, errDiffersOnResume) {
		t.Errorf("after reaping, the result is %v, %v", next, err)
	}

	c.isExported = true
	if next, err := c.decide(); next != writeRecord || err != nil {
		t.Errorf("for the exported version, the result is %v, %v", next, err)
	}
}
