package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
)

// WiredConfigs returns everything that was passed to wire, in order.
func (n *Node) WiredConfigs() (configs []any) {
	for _, c := range n.wiring {
		configs = append(configs, c.config)
	}
	return configs
}

func (n *Node) Wire(config any) { wire(n, config) }

type exampleConfig struct {
	Grace          *cluster.Grace
	Missed, Trace  func()
	Unset, Unbuilt fmt.Stringer
	Late           func()
	Limit          int
}

func TestMissingDependenciesAreNamed(t *testing.T) {
	n := new(Node)
	config := wire(n, &exampleConfig{Unbuilt: (*time.Location)(nil)}, "Trace")
	config.Late = func() {}

	got := strings.ReplaceAll(fmt.Sprint(n.wiring.check()), "node.exampleConfig.", "")
	if want := "has not set Grace, Missed, Unset, Unbuilt;"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// NewWithExtraConfig is like New for a node that has one more component.
func NewWithExtraConfig(cfg Config, extra any) (*Node, error) {
	return newNode(cfg, func(n *Node) error {
		wire(n, extra)
		return n.openStore(nil)
	})
}
