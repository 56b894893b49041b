package vclock_test

import (
	"fmt"

	"cartwheel/vclock"
)

// Two replicas accept concurrent writes, and the merge keeps both values as siblings. A client that
// has read both values replaces them, and a stale replica cannot bring them back.
func Example() {
	show := func(when string, o vclock.Object) {
		var values [][]byte
		for _, sibling := range o.Shown() {
			values = append(values, sibling.Value)
		}
		fmt.Printf("%s: %q\n", when, values)
	}
	var a, b vclock.Record
	actorsA, actorsB := vclock.NewActors(1), vclock.NewActors(2) // A real node uses a random number.

	a = a.Put(vclock.Write{Value: []byte("milk")}, actorsA)
	b = b.Put(vclock.Write{Value: []byte("tea")}, actorsB)
	read, _ := vclock.Merge(a.Object, b.Object)
	show("concurrent", read)

	a = a.Put(vclock.Write{Context: read.Context(), Value: []byte("milk and tea")}, actorsA)
	read, _ = vclock.Merge(a.Object, b.Object) // b still has "tea".
	show("resolved", read)
	// Output:
	// concurrent: ["milk" "tea"]
	// resolved: ["milk and tea"]
}
