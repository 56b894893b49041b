package statuscmd_test

import (
	"testing"

	"cartwheel/internal/testkit/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }
