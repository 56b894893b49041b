package control

import "context"

// Step is one operation with its arguments. Tools describe a fault as the steps that inject it and the steps that undo it.
type Step struct {
	Operation string
	Request
}

// NodeSteps returns a step for each node that applies the operation, such as "kill" or "resume", to that node.
func NodeSteps(operation string, nodes ...string) (steps []Step) {
	for _, node := range nodes {
		steps = append(steps, Step{operation, Request{Node: node}})
	}
	return steps
}

// PartitionSteps returns the steps that block all links between two groups of nodes, in both directions.
func PartitionSteps(group, otherGroup []string) (steps []Step) {
	for _, from := range group {
		for _, to := range otherGroup {
			steps = append(steps, Step{"cut", Request{From: from, To: to}})
		}
	}
	return steps
}

// HealSteps returns the steps that unblock all links.
func HealSteps() []Step { return []Step{{Operation: "heal"}} }

// Apply performs the steps in order, and stops at the first error. It returns the number of steps that succeeded. A "heal" step
// keeps any delays that the user has set.
func (c *Client) Apply(ctx context.Context, steps []Step) (applied int, err error) {
	for i, step := range steps {
		if step.Operation == "heal" {
			err = c.HealCuts(ctx)
		} else {
			err = c.Do(ctx, step.Operation, step.Request)
		}
		if err != nil {
			return i, err
		}
	}
	return len(steps), nil
}
