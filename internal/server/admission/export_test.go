package admission

// KeyCount returns the number of keys that have a gate.
func (c *Controller) KeyCount() int {
	c.lock()
	defer c.unlock()
	return len(c.lanes[Read].keys) + len(c.lanes[Write].keys)
}
