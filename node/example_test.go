package node_test

import (
	"context"
	"log/slog"
	"os"
	"os/signal"

	"cartwheel/node"
)

// This example runs one node of a three-node cluster, as the cartwheel command does. The other
// nodes differ only in their names and addresses. The node shuts down gracefully on an interrupt.
func Example() {
	n, err := node.New(node.Config{
		Name: "n1", DataDir: "/var/lib/cartwheel",
		HTTP: "127.0.0.1:8098", Peer: "127.0.0.1:8099",
		Join: []string{"127.0.0.1:8199", "127.0.0.1:8299"}, Expect: 3,
		Logger: slog.Default(),
	})
	if err != nil {
		slog.Error("start", "err", err) // The error is written for the operator.
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := n.Run(ctx); err != nil { // Run closes the node.
		slog.Error("run", "err", err)
	}
}
