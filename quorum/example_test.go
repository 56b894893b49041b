package quorum_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// One of three replicas is down. A read that needs two replies succeeds, and a read that needs all three fails.
func Example() {
	d := ring.Document{Cluster: "example", Version: 1, Partitions: 64, N: 3, Tokens: ring.DefaultTokens}
	for _, name := range []string{"n1", "n2", "n3"} {
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	members, err := ring.New(d)
	if err != nil {
		log.Fatal(err)
	}
	record := vclock.Record{}.Put(vclock.Write{Value: []byte("milk")}, vclock.NewActors(1))
	up := replica{reply: quorum.ReadReply{Object: record.Object, Digest: record.Object.Digest()}}
	down := replica{reply: quorum.ReadReply{Err: &quorum.RefusedError{Reason: quorum.Unreachable}}}
	view := &quorum.View{Local: up, Replicas: []quorum.Replica{up, up, down}}
	view.Ring, view.Alive = members, []bool{true, true, true} // Gossip has not noticed the failure yet.

	coordinator := quorum.New(quorum.Config{}, func() *quorum.View { return view })
	defer coordinator.Close()
	for _, r := range []quorum.Level{2, 3} {
		result, err := coordinator.Get(context.Background(), quorum.GetRequest{
			Key:     ring.Key{Bucket: "carts", Key: "pia"},
			Options: quorum.Options{N: 3, R: r, Timeout: time.Minute},
		})
		if err != nil {
			fmt.Println(err)
			continue
		}
		fmt.Printf("%s from %d replicas\n", result.Object.Shown()[0].Value, result.Receipt.Replicas)
	}
	// Output:
	// milk from 2 replicas
	// quorum: R-value unsatisfied: 2/3
}

// replica gives the same reply to every read.
type replica struct {
	quorum.Local // This example does not write.
	reply        quorum.ReadReply
}

func (r replica) Read(op quorum.Read) { op.Done(r.reply) }
