package retrymodel

import (
	"math/rand/v2"
	"slices"
	"strings"
)

var nodeNames = [owners + 1]string{"n1", "n2", "n3", "the fallback node"}

func describe(history []step) string {
	texts := make([]string, len(history))
	for i, s := range history {
		texts[i] = strings.NewReplacer("A", nodeNames[s.a], "B", nodeNames[s.b]).Replace(s.text)
	}
	return strings.Join(texts, "; ")
}

// withSortedOwners maps most states that differ only in the names of the owners to one state.
func (s state) withSortedOwners() state {
	rank := func(i int) int {
		n := &s.nodes[i]
		return int(n.record)<<24 | int(n.remembered)<<16 | int(n.claims)<<8 | int(n.doubtedAt)<<4 | int(n.waiting.since)
	}
	for _, i := range [...]int{0, 1, 0} {
		if rank(i) < rank(i+1) {
			s.nodes[i], s.nodes[i+1] = s.nodes[i+1], s.nodes[i]
		}
	}
	return s
}

// search explores all histories of up to maxSteps steps, breadth-first. It returns a shortest history that breaks one
// of the model's laws, or "", and the number of distinct states.
func (m *model) search(maxSteps int) (counterexample string, states int) {
	type entry struct {
		state  state
		parent int
		step   step
	}
	queue := []entry{{state: m.start()}}
	visited := map[state]bool{m.start(): true}

	next := 0
	for range maxSteps {
		for levelEnd := len(queue); next < levelEnd; next++ {
			found := 0
			m.successors(queue[next].state, func(s *state, last step) {
				s.broken &= m.laws
				if key := s.withSortedOwners(); found == 0 && !visited[key] {
					visited[key] = true
					queue = append(queue, entry{*s, next, last})
					if s.broken != 0 {
						found = len(queue) - 1
					}
				}
			})
			if found == 0 {
				continue
			}

			var history []step
			for i := found; i != 0; i = queue[i].parent {
				history = append(history, queue[i].step)
			}
			slices.Reverse(history)
			return describe(history), len(queue)
		}
	}
	return "", len(queue)
}

// walk follows a random history, and checks every successor of its states. It returns a history that breaks one of
// the model's laws, or "", and whether the write took effect.
func (m *model) walk(seed uint64, steps int) (counterexample string, isApplied bool) {
	random := rand.New(rand.NewPCG(seed, 0))
	current := m.start()
	var history []step

	for range steps {
		// Each kind of step is equally likely. Attempts and faults would otherwise use up the bounds at once.
		var chosen state
		var chosenStep step
		lowest, salt := ^uint64(0), random.Uint64()
		m.successors(current, func(s *state, last step) {
			if s.broken&m.laws != 0 && counterexample == "" {
				counterexample = describe(append(slices.Clone(history), last))
			}

			kind := uint64(len(last.text))<<8 | uint64(last.text[len(last.text)/2])
			if ticket := kind*salt&^0xffff | random.Uint64()&0xffff; ticket < lowest {
				lowest, chosen, chosenStep = ticket, *s, last
			}
		})
		if counterexample != "" || chosenStep.text == "" {
			break
		}
		current, history = chosen, append(history, chosenStep)
	}
	return counterexample, current.copies != 0
}
