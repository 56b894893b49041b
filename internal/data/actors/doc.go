// Package actors lets a process continue the vector-clock actors of the process before it, so that
// a rolling restart does not enlarge clocks and counters. A dot that is assigned twice silently
// loses a write, so a process takes new actors unless all of these steps succeed:
//
//  1. A stopping node gets a random token from one other member, the keeper. The keeper holds the
//     token only in memory, where no restored or copied disk can bring it back.
//  2. When its store has closed cleanly, the node saves a ticket with the token and the store's state.
//  3. The next process erases the ticket before it opens the store.
//  4. That process continues the actors if the store is intact and unchanged, nothing is recovering,
//     and the keeper redeems the token, which the keeper does only once.
//
// The proof is in docs/design/causality.md#actor-ids, and model_test.go checks the rule exhaustively.
//
//	decide.go    the ticket and the rule
//	service.go   the steps at a start and at a shutdown
//	keeper.go    the messages, and the tokens of the other members
package actors
