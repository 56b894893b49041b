package props

import (
	"slices"
	"strconv"
	"time"

	"cartwheel/internal/model/crdt"
)

// Quorum is the number of replicas that an operation needs. It is either a non-negative count, or
// one of the symbolic values below. The name "one" stands for the count 1.
type Quorum int

// These symbolic quorums depend on the request's N.
const (
	Majority      Quorum = -1 // "quorum": floor(N/2) + 1
	All           Quorum = -2 // "all": N
	LocalMajority Quorum = -3 // "local_quorum": a majority of the owners in the zone that has received the request
	EachMajority  Quorum = -4 // "each_quorum": a majority of the owners in every zone
)

// ParseQuorum parses a non-negative decimal number, "one", or a symbolic quorum. It returns false
// for anything else, including "default", which has no value of its own.
func ParseQuorum(s string) (Quorum, bool) {
	switch s {
	case "one":
		return 1, true
	case "quorum":
		return Majority, true
	case "all":
		return All, true
	case "local_quorum":
		return LocalMajority, true
	case "each_quorum":
		return EachMajority, true
	}
	n, err := strconv.ParseUint(s, 10, 31)
	return Quorum(n), err == nil
}

// Resolve is the strategy with which the server combines an object's siblings into one value.
type Resolve uint8

const (
	ResolveSiblings  Resolve = iota // all siblings are shown
	ResolveLWW                      // the latest value
	ResolveUnion                    // the union of JSON arrays as sets
	ResolveMax                      // the largest JSON number
	ResolveJSONMerge                // the fields of all JSON objects
)

// resolveNames holds the name of each Resolve strategy, indexed by its value.
var resolveNames = [...]string{"siblings", "lww", "union", "max", "json_merge"}

// ResolveRules is the number of Resolve strategies.
const ResolveRules = len(resolveNames)

// String returns the strategy's name, as used in the resolve property.
func (r Resolve) String() string {
	if int(r) < len(resolveNames) {
		return resolveNames[r]
	}
	return "Resolve(" + strconv.Itoa(int(r)) + ")"
}

// ParseResolve parses "siblings", "lww", "union", "max" or "json_merge".
func ParseResolve(s string) (Resolve, bool) {
	i := slices.Index(resolveNames[:], s)
	return Resolve(max(i, 0)), i >= 0
}

// Defaults holds the default values that come from the node's configuration. AllowMult applies
// only until the document records the cluster's value (default_allow_mult.go).
type Defaults struct {
	AllowMult bool // keep concurrent writes as siblings; types other than "default" always default to true
	N         int  // replicas of each object; at least 1
}

// Properties holds the decoded properties of one bucket. It is comparable.
type Properties struct {
	NVal             int  // the stored n_val, which selects the owners in the ring; at least 1; see also Replicas
	AllowMult        bool // concurrent writes are kept as siblings
	LastWriteWins    bool // takes precedence over AllowMult
	NotFoundOK       bool // "not found" counts toward R
	BasicQuorum      bool // give up once a majority has not found the key
	SloppyQuorum     bool // fallbacks count toward R and W
	ReadRepairBefore bool // read repair finishes before the response is sent
	RequireContext   bool // a write without a context is rejected if the object exists
	Resolve          Resolve
	TTL              time.Duration // maximum lifetime of a value after its write; 0 for no limit
	TTLEver          bool          // every value that the bucket has ever had was written under this TTL
	R, W, DW, RW     Quorum        // only DW may be 0
	DWFollowsW       bool          // neither the bucket nor its type sets dw; see EffectiveDW
	PR, PW           Quorum        // required owners (primaries); 0 for no requirement
	NodeConfirms     Quorum        // distinct nodes; 0 for no requirement

	// MaxValueBytes limits the values that clients write. It is 0 if neither the bucket nor its type sets a limit.
	MaxValueBytes int

	// Consistent says that the bucket's type is consistent, so its keys must never be served as ordinary
	// ones. They are linearizable, and can be served once the ring lists the type as open.
	Consistent bool
	// DataType is the data type of every key, or crdt.None for plain values. A bucket always has the
	// data type of its bucket type.
	DataType crdt.Type
	// HLLPrecision is the precision of the sketches if DataType is crdt.HLL, and 0 otherwise.
	HLLPrecision int

	// PerZone says that the cluster's N counts per zone, so that requests are local by default.
	PerZone bool
	// WasPerZone says that N is just ceasing to count per zone, so other nodes may still write locally.
	WasPerZone bool
	replicas   int // the result of Replicas, or 0 if that is NVal

	// extra holds the values of the properties that have no field, as a list of extraValue. Read
	// them with Property.Get.
	extra any
}

// Lossy reports whether the bucket is last-write-wins, which means that it keeps one value per key
// and discards concurrent values.
func (p Properties) Lossy() bool { return p.LastWriteWins || !p.AllowMult }
