package quorum

import "testing"

// The write that follows a partial read relies on what the replicas in the receipt have said.
func TestPartialReadKeepsItsResultIfTheWriteBackFails(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, joins := startReplacement(t, c)
		milk := newObject(9, "milk")
		leaves.seed(testKey, milk)
		c.takeDown(joins)

		request := GetRequest{Key: testKey, Options: strictOptions(3), Partial: true}
		request.R = 3
		request.RepairBefore = true

		got, err := stays[0].coordinator.Get(t.Context(), request)
		if err == nil || !got.Object.Equal(milk) {
			t.Errorf("the read returned %v and the error %v, want milk and an error", got.Object, err)
		}
	})
}
