package load

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/workload"
)

// BucketType returns the name of the built-in bucket type for a data type of package workload.
func BucketType(dataType string) string { return dataType + "s" }

// typedClient executes the operations on counters or sets for one client of a run.
type typedClient struct {
	*Client
	dataType string
	elements int        // the number of elements of each set
	random   *rand.Rand // chooses the elements to add
	update   []byte     // buffer for the body of a request
}

// newTypedClient wraps the i-th client of the run.
func (c Config) newTypedClient(plain *Client, i int) *typedClient {
	return &typedClient{Client: plain, dataType: c.DataType, elements: c.Elements, random: workload.Rand(^c.Seed, i)}
}

// operate implements [Operate]. A Put, which only [Fill] sends, increments a counter or adds all
// elements to a set. A SetAdd adds one of those elements again. That is a complete write with a new
// version, but the set keeps its size, so all parts of a run measure the same thing.
func (c *typedClient) operate(ctx context.Context, op workload.Op) error {
	b := c.update[:0]
	switch {
	case op.Kind == workload.GetCounter || op.Kind == workload.GetSet:
		_, _, err := c.Get(ctx, KeyName(op.Key))
		return err
	case c.dataType == workload.Counter:
		b = append(b, `{"increment":1}`...)
	case op.Kind == workload.SetAdd:
		b = append(workload.AppendElement(append(b, `{"add":"`...), c.random.IntN(c.elements)), `"}`...)
	default:
		b = append(b, `{"add_all":[`...)
		for i := range c.elements {
			b = append(workload.AppendElement(append(b, '"'), i), `",`...)
		}
		b = append(b[:len(b)-1], "]}"...)
	}
	c.update = b
	return c.Post(ctx, KeyName(op.Key), b)
}

// Post sends an operation in JSON to a key with a data type.
func (c *Client) Post(ctx context.Context, key string, operation []byte) error {
	if err := c.connectFor(ctx, key, client.SerializedRequest); err != nil {
		return err
	}
	c.startRequest("POST", key, c.access.PutQuery)
	b := strconv.AppendInt(append(c.out, "Content-Type: application/json\r\nContent-Length: "...), int64(len(operation)), 10)
	c.out = append(append(b, "\r\n\r\n"...), operation...)
	err := c.roundTrip()
	if errors.Is(err, ErrNotFound) { // For a write, 404 is a failure.
		return StatusError(http.StatusNotFound)
	}
	return err
}
