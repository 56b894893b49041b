package vclock

import "testing"

// These tests show the anomalies of last-write-wins that docs/develop/retries.md admits. In each
// of them, two replicas have stored attempts of one request without knowing of each other.

// anomalyReplica is a replica of a last-write-wins key.
type anomalyReplica struct {
	record Record
	actors *Actors
}

func newAnomalyReplicas() (a, b, c *anomalyReplica) {
	return &anomalyReplica{actors: NewActors(1)}, &anomalyReplica{actors: NewActors(2)}, &anomalyReplica{actors: NewActors(3)}
}

// store applies an attempt of the request that writes the value.
func (r *anomalyReplica) store(value string, at Time) {
	var id RequestID
	copy(id[:], value)

	w := Write{TakeLocal: true, RequestID: id, Value: []byte(value), Time: at}
	r.record = r.record.Put(w.Retried(), r.actors)
}

// wantWinner merges the other replicas into r, and checks the value that a reader gets.
func (r *anomalyReplica) wantWinner(t *testing.T, want string, others ...*anomalyReplica) {
	t.Helper()
	for _, other := range others {
		r.record, _ = r.record.MergeOrMint(other.record.Object, r.actors)
	}

	if winner, _ := r.record.Object.Winner(); string(winner.Value) != want {
		t.Errorf("the key has %q, want %q", winner.Value, want)
	}
}

func TestLateCopyWinsAgainstAnUnawareWrite(t *testing.T) {
	a, b, c := newAnomalyReplicas()
	b.store("old", 1)
	c.store("new", 2)
	a.wantWinner(t, "new", c)
	a.store("old", 3)
	a.wantWinner(t, "old", b, c)
}

func TestLateCopyTakesAnotherWriteWithIt(t *testing.T) {
	a, b, _ := newAnomalyReplicas()
	b.store("first", 1)
	b.store("second", 2)
	a.store("third", 3)
	a.store("first", 4)
	a.wantWinner(t, "second", b)
}

func TestCrossedRetriesAreBothLost(t *testing.T) {
	a, b, c := newAnomalyReplicas()
	c.store("oldest", 1)
	a.store("x", 2)
	b.store("y", 3)
	a.store("y", 4)
	b.store("x", 5)
	c.wantWinner(t, "oldest", a, b)
}

func TestCrossedRetriesBringBackAnOverwrittenValue(t *testing.T) {
	a, b, _ := newAnomalyReplicas()
	a.store("x", 1)
	a.store("y", 2)
	b.store("y", 3)
	b.store("x", 4)
	a.wantWinner(t, "x", b)
}
