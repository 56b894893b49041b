package throttle_test

import (
	"context"
	"fmt"
	"time"

	"cartwheel/internal/repair/throttle"
)

func Example() {
	t := throttle.New(throttle.Config{Floor: 1000})
	t.RecordLatency(2 * time.Millisecond)                     // after each client operation
	if err := t.Wait(context.Background(), 256); err != nil { // before sending a batch
		fmt.Println(err)
	}
	fmt.Println("a sender waits", t.ChargeReceived(256).Round(time.Second)) // after receiving a batch
	fmt.Println("objects per second:", t.Rate())
	// Output:
	// a sender waits 0s
	// objects per second: 1000
}
