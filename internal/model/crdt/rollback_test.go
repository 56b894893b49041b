package crdt

import "testing"

// A node that was resumed from a snapshot of its memory assigns a dot for the second time. One of the two increments
// with that dot is lost, but the earlier increments of the share must stay.
func TestReusedDotKeepsTheShare(t *testing.T) {
	original, other, _ := newReplicas(t, Counter)
	original.apply(`1000`)
	resumed := *original
	resumed.history = NewHistory(10)
	original.apply(`1`)
	other.merge(original)
	resumed.apply(`2`)
	other.merge(&resumed)
	resumed.merge(original)
	other.wantValue(`1002`)
	resumed.wantValue(`1002`)
	other.apply(`10`)
	other.wantValue(`1012`)
}

func TestReusedDotKeepsTheFieldsThatEitherOperationChanged(t *testing.T) {
	original, _, _ := newReplicas(t, Map)
	original.apply(`{"update":{"x_counter":100,"y_counter":200,"r_register":"old"}}`)
	resumed := *original
	original.apply(`{"update":{"x_counter":1}}`)
	resumed.apply(`{"update":{"y_counter":2,"r_register":"new"}}`)
	original.merge(&resumed)
	original.wantValue(`{"r_register":"new","x_counter":101,"y_counter":202}`)
}
