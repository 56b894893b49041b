package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// allowedCores returns the logical cores on which this process may run.
func allowedCores() (cores []int, err error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return nil, fmt.Errorf("list the cores: %w", err)
	}

	for core := 0; len(cores) < set.Count(); core++ {
		if set.IsSet(core) {
			cores = append(cores, core)
		}
	}
	return cores, nil
}

// moveToCores binds this process to the cores, unless the list is empty. A child keeps the cores
// that this process had when the child started.
func moveToCores(cores []int) error {
	if len(cores) == 0 {
		return nil
	}
	var set unix.CPUSet
	for _, core := range cores {
		set.Set(core)
	}
	runtime.GOMAXPROCS(len(cores))

	// A thread can start another thread before it is moved, so repeat until no thread is new.
	moved := map[int]bool{}
	for before := -1; before < len(moved); {
		before = len(moved)
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("list the threads: %w", err)
		}

		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name()) // All names in this directory are numbers.
			if err := unix.SchedSetaffinity(id, &set); err != nil && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("move to the cores %v: %w", cores, err)
			}
			moved[id] = true
		}
	}
	return nil
}
