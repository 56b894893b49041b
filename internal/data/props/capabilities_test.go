package props_test

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
)

// guardedProperties has a value that turns each property on, and the capability that it needs.
var guardedProperties = map[string]struct {
	value      string
	capability cluster.Capability
}{
	"indexes":         {`{"a_bin":"/a"}`, cluster.CapIndexes},
	"changes":         {`"1h"`, cluster.CapChangeFeed},
	"max_value_bytes": {`2000000`, cluster.CapLargeValues},
}

var errAccepted = errors.New("the change was about to be saved")

// unwritableFiles ends a change that has passed all checks.
type unwritableFiles struct{}

func (unwritableFiles) Load(string) ([]byte, error) { return nil, fs.ErrNotExist }
func (unwritableFiles) Save(string, []byte) error   { return errAccepted }
func (unwritableFiles) Append(string, []byte) error { return errAccepted }

// emptyStore has no objects, and a disk that works.
type emptyStore struct{}

func (emptyStore) HasPrefix(string) (bool, error) { return false, nil }
func (emptyStore) Hung() error                    { return nil }

// setProperty sets a property in a cluster whose members lack some capabilities.
func setProperty(t *testing.T, name, value string, lacking cluster.Capabilities) error {
	t.Helper()
	store, err := props.OpenStore(props.StoreConfig{Files: unwritableFiles{}, Node: "n1", Defaults: props.Defaults{N: 3}, OnChange: func() {}})
	if err != nil {
		t.Fatal(err)
	}
	change, err := props.ParseChange("", "b", fmt.Appendf(nil, `{"props":{%q:%s}}`, name, value))
	if err != nil {
		t.Fatal(err)
	}

	service := propsync.Service{
		Props:   store,
		Objects: emptyStore{},
		View:    func() *cluster.View { return &cluster.View{Unsupported: lacking} },
		Gossip:  func() *gossip.Gossip { return new(gossip.Gossip) },
	}
	return service.Apply(t.Context(), change)
}

// An older member would ignore the property, so its effect would depend on the coordinator.
func TestMixedClusterRefusesNewProperties(t *testing.T) {
	for name := range props.HiddenTwins {
		if name == "ttl" {
			continue // A ttl was released without this rule.
		}

		guard, ok := guardedProperties[name]
		if !ok {
			t.Errorf("give %s a cluster.Capability, check it in propsync's checkCapabilities, and list both in guardedProperties", name)
			continue
		}

		if err := setProperty(t, name, guard.value, 1<<guard.capability); !errors.Is(err, props.ErrOlderMember) {
			t.Errorf("setting %s beside an older member: %v", name, err)
		}
		if err := setProperty(t, name, guard.value, 0); !errors.Is(err, errAccepted) {
			t.Errorf("setting %s after the upgrade: %v", name, err)
		}
	}
}
