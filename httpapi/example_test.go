package httpapi_test

import (
	"context"
	"fmt"
	"log"
	"net/http/httptest"

	"cartwheel/httpapi"
	"cartwheel/internal/data/props"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// The API translates a request into a call of the coordinator, and the result into a response.
// Here, N comes from the bucket's properties, and R from the query.
func Example() {
	r, err := ring.New(ring.Document{
		Cluster: "example", Version: 1, Partitions: 64, N: 3, Tokens: ring.DefaultTokens,
		Members: []ring.Member{{UUID: "n1", Name: "n1", Weight: 1, Status: ring.StatusMember}},
	})
	if err != nil {
		log.Fatal(err)
	}
	table, err := props.NewTable(props.Config{Node: "n1", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
	if err != nil {
		log.Fatal(err)
	}
	node := exampleNode{ring: r, props: table.Set()}
	api, err := httpapi.New(httpapi.Config{Coordinator: node, Properties: node, Node: node})
	if err != nil {
		log.Fatal(err)
	}

	response := httptest.NewRecorder()
	api.ServeHTTP(response, httptest.NewRequest("GET", "/v1/buckets/carts/keys/pia?r=1", nil))
	fmt.Println(response.Code, response.Body)
	// Output:
	// read carts/pia with N=3 and R=1
	// 200 milk
}

// exampleNode implements only the methods that a read needs.
type exampleNode struct {
	httpapi.Coordinator
	httpapi.Properties
	httpapi.Node
	ring  *ring.Ring
	props *props.Set
}

func (n exampleNode) Ring() *ring.Ring        { return n.ring }
func (n exampleNode) Set() *props.Set         { return n.props }
func (exampleNode) Samples() []httpapi.Sample { return nil }

func (exampleNode) Get(_ context.Context, q quorum.GetRequest) (quorum.GetResult, error) {
	fmt.Printf("read %s/%s with N=%d and R=%d\n", q.Key.Bucket, q.Key.Key, q.N, q.R)
	record := vclock.Record{}.Put(vclock.Write{ContentType: "text/plain", Value: []byte("milk")}, vclock.NewActors(1))
	return quorum.GetResult{Object: record.Object}, nil
}
