package concurrent

import "sync"

// maxIdle limits the goroutines of a Pool that wait for a task. Their stacks take up to about 4 MiB in total.
const maxIdle = 256

// Pool runs tasks on goroutines that it reuses, because growing the stack of a new goroutine can cost half as much as a read.
// It does not limit the running tasks, so a task may wait for another one. The zero value is ready for use.
type Pool struct {
	workers sync.WaitGroup

	mu     sync.Mutex
	idle   []chan func() // one channel for each waiting goroutine; the most recently used one is last
	closed bool
}

// Go starts task without blocking. It must not be called during or after Close.
func (p *Pool) Go(task func()) {
	if tasks := p.takeIdle(); tasks != nil {
		tasks <- task
		return
	}
	tasks := make(chan func(), 1)
	tasks <- task
	p.workers.Go(func() {
		for task := range tasks {
			task()
			p.addIdle(tasks)
		}
	})
}

// takeIdle returns the channel of a waiting goroutine, or nil. It prefers the goroutine that has waited least, because the
// garbage collector shrinks the stacks of the others.
func (p *Pool) takeIdle() chan func() {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	tasks := p.idle[last]
	p.idle = p.idle[:last]
	return tasks
}

// addIdle offers a goroutine for further tasks, or closes its channel if the goroutine is not needed.
func (p *Pool) addIdle(tasks chan func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) == maxIdle {
		close(tasks)
		return
	}
	p.idle = append(p.idle, tasks)
}

// Close waits for the running tasks and ends all goroutines. It may be called more than once.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	for _, tasks := range p.idle {
		close(tasks)
	}
	p.idle = nil
	p.mu.Unlock()
	p.workers.Wait()
}
