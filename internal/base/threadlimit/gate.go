package threadlimit

// Gate limits the goroutines that are in blocking system calls. Further goroutines wait without a
// thread. The zero Gate has no limit, and the copies of a Gate share its limit.
type Gate struct{ slots chan struct{} }

// NewGate returns a Gate for a number of threads, where 0 means unlimited.
func NewGate(threads int) Gate {
	if threads == 0 {
		return Gate{}
	}
	return Gate{slots: make(chan struct{}, threads)}
}

// Enter waits for a thread. The caller must call Leave before it enters again.
func (g Gate) Enter() {
	if g.slots != nil {
		g.slots <- struct{}{}
	}
}

// Leave releases the caller's thread.
func (g Gate) Leave() {
	if g.slots != nil {
		<-g.slots
	}
}
