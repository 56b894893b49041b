// Package memlimit determines a node's memory limit and divides it among the node's components.
//
// [Detect] finds the memory of the machine or container, [Parse] parses the operator's setting, and
// [Divide] turns the limit into [Budgets]. The budgets bound the live data, and [LimitHeap] bounds
// the garbage that accumulates on top of it.
package memlimit
