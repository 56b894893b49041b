// Package transfer moves whole objects from one node to another in acknowledged batches, at the
// pace that the receiver sets. Hint delivery and exchanges send through it.
//
// A [Sender] cuts items into batches and sends each as a call of kind [cluster.KindItems]. A
// [Receiver] merges each item into its store and answers when the last one is done: what became of
// each item, and how long the sender is to wait before the next batch. There is no session, only
// calls, so a receiver has nothing to clean up after a sender that disappears.
//
// # Promises
//
//   - [Sender.Send] reports an item as acknowledged only when the receiver has answered that the
//     item is on its disk. A lost, late, malformed or short answer acknowledges nothing. The item may
//     be sent again then: a merge does no harm when it is repeated.
//   - The sender alone never decides who owns a key: a receiver refuses items that it does not own,
//     and whole batches of another ring version.
//   - An item that the receiver refuses or fails to store does not hold up the others.
//   - The receiver's pause holds for everything that this sender sends to that member. All senders
//     share one account, so more of them do not raise the rate.
//
// Sender and Receiver are safe for concurrent use, start no goroutine and need no closing.
//
//	s := transfer.NewSender(transfer.SenderConfig{Call: call, Version: version, Wait: throttle.Wait})
//	acked, err := s.Send(ctx, owner, items)
//
//	r := transfer.NewReceiver(transfer.ReceiverConfig{View: view, Store: store, Pause: throttle.Pause})
//	r.Serve(req.Payload, func(answer []byte, err error) { … }) // in the transport's handler
package transfer
