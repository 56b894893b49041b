//go:build !linux

package faults

import "testing"

func TestNamespaces(t *testing.T) { t.Skip("network namespaces exist on Linux only") }
