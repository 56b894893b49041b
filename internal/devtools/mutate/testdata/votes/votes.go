// Package votes has one of each construct that is mutated, and tests with known gaps.
package votes

import "log"

func isDurable(isStored, isSynced bool) bool { return isStored && isSynced }

func isAcknowledged(err error) bool { return err == nil }

func needed(w, owners int) int {
	const lowest = max(0, 1)
	return min(max(w, lowest), owners)
}

func deliver(send func() error, remove func()) error {
	if err := send(); err != nil {
		log.Print(err)
		return err
	}
	remove()
	return nil
}

func drain(queue map[int]bool) {
	for {
		switch {
		case len(queue) == 0 || queue == nil:
			return
		}
		clear(queue)
	}
}
