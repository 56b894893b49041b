package hintedhandoff_test

import (
	"context"
	"fmt"
	"log"

	"cartwheel/hintedhandoff"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A fallback node has stored a hint while an owner was down. The owner is up again, so the fallback
// node delivers the hint, and deletes it only after the acknowledgement.
func Example() {
	d := ring.Document{Cluster: "example", Version: 1, Partitions: 64, N: 3, Tokens: ring.DefaultTokens}
	for _, name := range []string{"n1", "n2", "n3", "n4"} {
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(d)
	if err != nil {
		log.Fatal(err)
	}
	name := ring.Key{Bucket: "carts", Key: "pia"}.Name()
	record := vclock.Record{}.Put(vclock.Write{Value: []byte("milk")}, vclock.NewActors(1))
	hint := hintedhandoff.Hint{Partition: r.Partition(name), Name: name, Object: record.Object}
	preference := r.Preference(hint.Partition) // three owners, and then the fallback node
	view := &cluster.View{Ring: r, Self: int(preference[3]), Alive: []bool{true, true, true, true}}

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	handoff := hintedhandoff.New(hintedhandoff.Config{
		Store:  oneHint{owner: r.Members()[preference[0]].UUID, hint: hint, onDrop: stop},
		Sender: printingSender{},
		View:   func() *cluster.View { return view },
		// A real node also sets Merge, for the hints of keys that it has come to own.
	})
	handoff.Wake()
	if err := handoff.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// n3 acknowledges milk
	// the hint for n3 is deleted
}

// oneHint is a store with a single hint.
type oneHint struct {
	owner  string
	hint   hintedhandoff.Hint
	onDrop func()
}

func (s oneHint) Hints() []hintedhandoff.Count {
	return []hintedhandoff.Count{{Owner: s.owner, Hints: 1}}
}

func (s oneHint) Scan(_ string, _ uint16, after string, visit func(hintedhandoff.Hint) bool) error {
	if after == "" {
		visit(s.hint)
	}
	return nil
}

func (s oneHint) Drop(owner string, _ uint16, _ string, _ uint64, done func(bool, error)) {
	fmt.Println("the hint for", owner, "is deleted")
	s.onDrop()
	done(true, nil)
}

// printingSender takes the place of the network and the owner.
type printingSender struct{}

func (printingSender) Send(ctx context.Context, member string, items []cluster.Item) ([]bool, error) {
	if err := ctx.Err(); err != nil {
		return []bool{false}, err
	}
	fmt.Printf("%s acknowledges %s\n", member, items[0].Object.Shown()[0].Value)
	return []bool{true}, nil
}
