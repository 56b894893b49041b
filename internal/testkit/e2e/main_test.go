package e2e

import "testing"

var lab *Lab

func TestMain(m *testing.M) { Main(m, &lab) }
