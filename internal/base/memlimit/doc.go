// Package memlimit decides how much memory a node takes, and for what.
//
// [Detect] finds what the machine has, [Parse] reads what an operator says, and [Divide] turns the amount into the budgets of
// the node's parts. The budgets bound what is held. [LimitHeap] bounds the garbage beside it.
package memlimit
