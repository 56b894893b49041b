package workload

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// Kind is a kind of operation.
type Kind uint8

const (
	Get        Kind = iota // read a key
	Put                    // write a key without reading it first
	Update                 // read a key, then write it with the context of the read
	Insert                 // write a new key
	Increment              // add 1 to a counter
	GetCounter             // read a counter
	SetAdd                 // add an element to a set
	GetSet                 // read a set
	NumKinds               // the number of kinds
)

var kindNames = [NumKinds]string{"get", "put", "update", "insert", "increment", "get-counter", "set-add", "get-set"}

// String returns the name that reports use, such as get or set-add.
func (k Kind) String() string { return kindNames[k] }

// Workload is a mix of operations. Create it with [Parse], because the zero value is not valid.
type Workload struct {
	name         string
	shares       [NumKinds]float64 // the sum is 1
	distribution string
}

// predefined lists the workloads that take no parameter. The YCSB workloads follow the table in the
// YCSB paper. Workload E is missing because it needs range scans, which a store with hashed keys
// does not support. YCSB's "update" is a write without a read, which is Put here. YCSB's
// "read-modify-write" is Update.
var predefined = []Workload{
	{"put", [NumKinds]float64{Put: 1}, Uniform},
	{"get", [NumKinds]float64{Get: 1}, Uniform},
	{"ycsb-a", [NumKinds]float64{Get: .5, Put: .5}, Zipfian},
	{"ycsb-b", [NumKinds]float64{Get: .95, Put: .05}, Zipfian},
	{"ycsb-c", [NumKinds]float64{Get: 1}, Zipfian},
	{"ycsb-d", [NumKinds]float64{Get: .95, Insert: .05}, Latest},
	{"ycsb-f", [NumKinds]float64{Get: .5, Update: .5}, Zipfian},
	{"increment", [NumKinds]float64{Increment: 1}, Uniform},
	{"get-counter", [NumKinds]float64{GetCounter: 1}, Uniform},
	{"set-add", [NumKinds]float64{SetAdd: 1}, Uniform},
	{"get-set", [NumKinds]float64{GetSet: 1}, Uniform},
}

// mixedPrefix starts the name of a custom mix, and is followed by the share of reads.
const mixedPrefix = "mixed:"

// Names returns the workload names that [Parse] accepts, for help texts. It represents the custom
// mixes by one example.
func Names() []string {
	var names []string
	for _, w := range predefined {
		names = append(names, w.name)
	}
	return slices.Insert(names, 2, mixedPrefix+"0.8")
}

// Parse returns the workload with the given name: one of [Names], or "mixed:R".
// R is the share of reads, from 0 to 1, and the other operations are puts.
func Parse(name string) (Workload, error) {
	for _, w := range predefined {
		if w.name == name {
			return w, nil
		}
	}
	if text, ok := strings.CutPrefix(name, mixedPrefix); ok {
		reads, err := strconv.ParseFloat(text, 64)
		if err != nil || !(reads >= 0 && reads <= 1) {
			return Workload{}, fmt.Errorf("workload %q: the share of reads is a number from 0 to 1, as in %s0.8", name, mixedPrefix)
		}
		return Workload{name, [NumKinds]float64{Get: reads, Put: 1 - reads}, Uniform}, nil
	}
	if name == "ycsb-e" {
		return Workload{}, fmt.Errorf("workload %q: this workload needs range scans, which Cartwheel does not support; choose another workload", name)
	}
	return Workload{}, fmt.Errorf("unknown workload %q; the workloads are %s", name, strings.Join(Names(), ", "))
}

// String returns the name that was passed to Parse.
func (w Workload) String() string { return w.name }

// Mix returns the share of each kind of operation that occurs, by name. The shares sum to 1. The
// caller owns the map.
func (w Workload) Mix() map[string]float64 {
	mix := make(map[string]float64, NumKinds)
	for k, share := range w.shares {
		if share > 0 {
			mix[Kind(k).String()] = share
		}
	}
	return mix
}

// Has reports whether the workload has operations of the given kind.
func (w Workload) Has(k Kind) bool { return w.shares[k] > 0 }

// Distribution returns the name of the workload's default key distribution, for [ParseKeys]. The
// caller may choose another distribution.
func (w Workload) Distribution() string { return w.distribution }

// drawKind chooses a random kind of operation according to the workload's shares.
func (w *Workload) drawKind(r *rand.Rand) Kind {
	u := r.Float64()
	last := Get
	for k, share := range w.shares {
		if share == 0 {
			continue
		}
		if u < share {
			return Kind(k)
		}
		u -= share
		// If rounding leaves a remainder, return a kind that occurs in the mix.
		last = Kind(k)
	}
	return last
}

// Rand returns the random number generator of one client. The same seed and client number give the
// same sequence.
func Rand(seed uint64, client int) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(client)*0x9e3779b97f4a7c15+1))
}
