package votes

import (
	"io"
	"testing"
)

func TestWithGaps(t *testing.T) {
	drain(map[int]bool{1: true})

	err := deliver(func() error { return nil }, func() {})
	if !isAcknowledged(err) || isDurable(false, true) || needed(2, 2) != 2 {
		t.Fail()
	}
}

func TestErrors(t *testing.T) {
	err := deliver(func() error { return io.EOF }, t.Fail)
	if isAcknowledged(err) {
		t.Fail()
	}
}

func TestBroken(t *testing.T) { t.Fail() }
