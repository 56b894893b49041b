// Package mutant has the functions that the command mutate inserts into a copy of the source. Each
// function behaves like the original code, unless the environment selects its mutant.
package mutant

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
)

const (
	// ActiveVariable holds the id of the mutant that is in effect. Ids start at 1.
	ActiveVariable = "CARTWHEEL_MUTANT"

	// TraceVariable names a file that gets the id of each mutant that would have changed something.
	TraceVariable = "CARTWHEEL_MUTANT_TRACE"

	// MaxID is the most mutants that one binary can have.
	MaxID = 1 << 16
)

var (
	active   int
	trace    *os.File
	isTraced [MaxID + 1]atomic.Bool
)

func init() {
	var err error
	if id := os.Getenv(ActiveVariable); id != "" {
		active, err = strconv.Atoi(id)
	} else if path := os.Getenv(TraceVariable); path != "" {
		trace, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	}
	if err != nil {
		panic(err)
	}
}

// reach records that a mutant would change something now, and reports whether it is in effect.
func reach(id int) bool {
	if trace != nil && !isTraced[id].Swap(true) {
		if _, err := fmt.Fprintln(trace, id); err != nil {
			panic(err)
		}
	}
	return id == active
}

// Negate returns the condition, which its mutant negates.
func Negate[B ~bool](id int, condition B) B {
	if reach(id) {
		return !condition
	}
	return condition
}

// True returns the term, which its mutant makes true.
func True[B ~bool](id int, term B) B { return term || B(reach(id)) }

// False returns the term, which its mutant makes false.
func False[B ~bool](id int, term B) B { return term && B(!reach(id)) }

// Min is the function min, which its mutant replaces with max.
func Min[T cmp.Ordered](id int, values ...T) T {
	return choose(id, slices.Min(values), slices.Max(values))
}

// Max is the function max, which its mutant replaces with min.
func Max[T cmp.Ordered](id int, values ...T) T {
	return choose(id, slices.Max(values), slices.Min(values))
}

func choose[T comparable](id int, original, mutated T) T {
	if original != mutated && reach(id) {
		return mutated
	}
	return original
}

// Error returns err, which its mutant ignores.
func Error(id int, err error) error {
	if err != nil && reach(id) {
		return nil
	}
	return err
}

// Call makes the call, which its mutant omits.
func Call(id int, call func()) {
	if !reach(id) {
		call()
	}
}
