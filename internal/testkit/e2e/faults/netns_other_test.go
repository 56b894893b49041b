//go:build !linux

package faults

import "testing"

func TestNetworkPartitions(t *testing.T) { t.Skip("network namespaces exist on Linux only") }
