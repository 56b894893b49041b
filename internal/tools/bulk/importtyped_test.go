package bulk

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// Without --replace, an import completes a large set only if it has exactly the elements of the first
// operations. A client may have removed any other missing element.
func TestImportContinuesOnlyAnInterruptedValue(t *testing.T) {
	var elements []string
	for i := range 700 {
		elements = append(elements, fmt.Sprintf("%04d%s", i, strings.Repeat("x", 1000)))
	}
	setOf := func(elements []string) *client.TypedValue {
		text, err := json.Marshal(elements)
		if err != nil {
			t.Fatal(err)
		}
		return &client.TypedValue{Type: client.TypeSet, JSON: text}
	}
	c := keyCopy{typed: setOf(elements)}
	all, err := planOperations(nil, c.typed, true)
	if err != nil || len(all) != 2 {
		t.Fatalf("%d operations, %v; want 2", len(all), err)
	}
	first := all[0].(client.SetOp).Add
	for name, row := range map[string]struct {
		have []string
		want bool
	}{
		"the first operation": {first, true}, "an element removed": {elements[1:], false}, "emptied": {[]string{}, false},
		"an element added": {append(slices.Clip(first), "new"), false},
	} {
		if rest, err := planOperations(setOf(row.have), c.typed, true); err != nil || c.continuesImport(rest) != row.want {
			t.Errorf("%s: want %t, %v", name, row.want, err)
		}
	}
}

func TestImportReplacesASetThatLeavesNoRoom(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		target := connectTo(env.StartCluster(1, nodetest.TwoPartitions)[0])
		key := client.Key{Type: "sets", Bucket: "b", Key: "k"}

		for _, prefix := range []string{"a", "b"} {
			elements := nodetest.NumberedKeys(strings.Repeat(prefix, 1000), 900)
			slices.Sort(elements)
			text, err := json.Marshal(elements)
			nodetest.Must(t, err)

			c := keyCopy{to: &storer{client: target.RiakAPI()}, key: key, replace: true, dataType: client.TypeSet}
			c.typed = &client.TypedValue{Type: client.TypeSet, JSON: text}
			nodetest.Must(t, c.copyTypedOnce(t.Context()))

			stored, err := target.GetTyped(t.Context(), key, client.TypedGetOptions{})
			nodetest.Must(t, err)
			if string(stored.JSON) != string(text) {
				t.Errorf("the set does not have exactly the elements that start with %s", prefix)
			}
		}
	})
}
