package transport_test

import (
	"testing"

	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/memnet/networktest"
)

func TestTCP(t *testing.T) {
	for _, c := range networktest.Cases() {
		t.Run(c.Name, func(t *testing.T) { c.Run(t, transport.TCP(), "127.0.0.1:0") })
	}
}
