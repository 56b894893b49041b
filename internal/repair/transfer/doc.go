// Package transfer sends objects from one node to another in acknowledged batches, at a rate that
// the receiver controls. Hinted handoff, anti-entropy, cleanup and restores all send through it.
//
// A [Sender] splits items into batches, and sends each batch as a request of kind
// [cluster.KindTransfer]. A [Receiver] merges the items into its store. When the last merge has
// finished, it responds with the outcome of each item, and with the time that the sender must pause
// before its next batch. The protocol has no sessions, so a receiver has nothing to clean up when a
// sender disappears. A restore can also send much larger batches, with [SendSorted].
//
// # Guarantees
//
//   - [Sender.Send] reports an item as acknowledged only if the receiver has responded that the item
//     is on its disk. A lost, late, malformed or truncated response acknowledges nothing. The item
//     may then be sent again, because merges are idempotent.
//   - The sender does not decide who owns a key. A receiver refuses the items that it does not own,
//     and whole batches whose ring version is neither its current nor its previous one.
//   - An item that the receiver refuses or fails to store does not affect the others.
//   - A pause applies to everything that the Sender sends to that member. The receiver charges all
//     senders to one budget, so more senders do not raise the rate.
//
// Sender and Receiver are safe for concurrent use, start no goroutines, and need no closing.
//
//	s := transfer.NewSender(transfer.SenderConfig{Call: call, Version: version, Wait: throttle.Wait})
//	acked, err := s.Send(ctx, owner, items)
//
//	r := transfer.NewReceiver(transfer.ReceiverConfig{View: view, Store: store, Pause: throttle.ChargeReceived})
//	r.Register(server, cluster.KindTransfer)
package transfer
