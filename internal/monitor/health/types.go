package health

import "time"

// State is how good or bad something is.
type State string

// The states, from the best to the worst.
const (
	Well    State = "well"    // nothing is wrong
	Mending State = "mending" // the cluster sees to it by itself
	Trouble State = "trouble" // somebody has to act
)

// Verdict is what [Judge] finds.
type Verdict struct {
	State    State     `json:"state"`    // of the worst finding
	Text     string    `json:"text"`     // the worst finding in a sentence; that all is well if there is none
	Findings []Finding `json:"findings"` // the worst first; never nil

	TLS map[string]*TLS `json:"-"` // by member; it is shown with the members

	Auth  map[string]Auth  `json:"auth,omitempty"`  // see [AuthOf]
	Peers map[string]Peers `json:"peers,omitempty"` // by member

	// [Examine] adds these. /cluster shows them beside the verdict.
	Risks    []Finding `json:"-"`
	Versions *Versions `json:"-"` // nil without a ring
}

// Finding is one thing that is not as it should be.
type Finding struct {
	State  State     `json:"state"`
	Kind   string    `json:"kind"`             // one of the kinds below
	Member string    `json:"member,omitempty"` // that it is about; empty: the whole cluster
	Since  time.Time `json:"since,omitzero"`   // as far as is known
	What   string    `json:"what"`             // what is wrong, and for how long
	Do     string    `json:"do"`               // what to do about it
}

// The kinds of findings, in the order in which they are told.
const (
	DataLoss  = "data_loss" // acknowledged writes are lost, or may be
	NotReady  = "not_ready" // the node that was asked does not serve
	Away      = "away"      // a member is not there
	Silent    = "silent"    // a member is there and does not answer
	Link      = "link"      // two members do not reach each other
	Fenced    = "fenced"    // a member takes no writes
	Disk      = "disk"      // a member will soon take no more writes
	Clock     = "clock"     // the clocks of members differ
	Defaults  = "defaults"  // members treat siblings in different ways
	Tokens    = "tokens"    // a member's tokens file is wrong, or not that of the others
	Audit     = "audit"     // a member cannot write its audit log
	Paused    = "paused"    // an operator lets members copy nothing
	Changing  = "changing"  // the ring changes, which explains most of the kinds below
	Unsure    = "unsure"    // a member may lack acknowledged writes, and does not vote on reads
	Behind    = "behind"    // a member lacks writes that others have or keep for it
	Strays    = "strays"    // a member has records that others own
	Comparing = "comparing" // replicas are not compared yet, so that nobody knows what they lack
)

// Cluster is what is judged.
type Cluster struct {
	Now      time.Time
	Node     string // that judges
	NotReady string // why it does not serve; empty: it does
	Changing bool   // a change of the ring is under way
	Paused   bool   // an operator lets members copy nothing, so that nothing is repaired
	N        int    // copies of a key, unless its bucket says otherwise
	Uses     Uses
	Members  []Member

	DataLoss   []Incident // that no operator has acknowledged, oldest first
	Unrepaired []Incident // after which the members have not been in sync yet
}

// Incident is an event in which a member lost its copies.
type Incident struct {
	Member string
	Time   time.Time
	What   string
}

// Member is what the judging node sees of a member.
type Member struct {
	Name        string
	Zone, Host  string
	Peer        string // the address at which the others call it
	Older       bool   // its version knows no reports
	Dead        bool   // it was given up: nobody waits for it
	ReplacedBy  string // name of the joining member that is taking its place
	SameName    bool   // that member has taken over its name, so Name is its UUID
	Joining     bool
	Leaving     bool
	Alive       bool
	Silent      bool          // it does not answer, though it seems to be alive
	StorageDown bool          // it takes no writes
	Since       time.Time     // it has been as the three fields say; zero: not known
	Unseen      bool          // it was never seen alive since the judging node started, which is Since
	Ahead       time.Duration // by how much its clock is ahead of the judging node's; 0 also if that is not known
	AllowMult   *bool         // it keeps siblings in buckets that do not say; nil: not known
	Report      *Report       // nil: it says nothing of itself
}

// Report is what a member says of itself. Members have their names.
type Report struct {
	Clock         time.Time `json:"clock,omitzero"`  // as it answers
	Build         *Build    `json:"build,omitempty"` // nil from older versions
	Setup         Setup     `json:"setup,omitzero"`
	TLS           *TLS      `json:"tls,omitempty"`            // nil without certificates
	SettingsError string    `json:"settings_error,omitempty"` // why it has refused its new settings

	Fenced      string            `json:"fenced,omitempty"`       // why its store takes no writes
	LowOnSpace  bool              `json:"low_on_space,omitempty"` // the reason is a full disk, which needs no restart
	TooFull     bool              `json:"too_full,omitempty"`     // the disk is too full even for deletes
	FreeBytes   int64             `json:"free_bytes"`             // of its disk; negative: not known
	FloorBytes  int64             `json:"floor_bytes"`            // with less it takes no writes
	Unsure      int               `json:"unsure,omitempty"`       // partitions in which it may lack acknowledged writes
	Counting    int               `json:"counting,omitempty"`     // partitions that it has to scan before they can be compared
	Strays      int64             `json:"strays,omitempty"`       // records that others own
	StraysWait  string            `json:"strays_wait,omitempty"`  // why they cannot go yet
	Hints       map[string]int64  `json:"hints,omitempty"`        // writes that it keeps, by owner
	Undelivered map[string]string `json:"undelivered,omitempty"`  // why they could not be handed over, by owner
	Heard       []string          `json:"heard,omitempty"`        // members from which something came in the last seconds
	Unheard     []string          `json:"unheard,omitempty"`      // those that are alive and do not answer it
	Lacking     map[string]int    `json:"lacking,omitempty"`      // partitions in which others lack writes
	Uncompared  map[string]int    `json:"uncompared,omitempty"`   // partitions not compared with others since a member came or went
	Auth        *Auth             `json:"auth,omitempty"`         // nil: it looks at no tokens
	Peers       *Peers            `json:"peers,omitempty"`        // nil: it has nothing to do with TLS

	// The nodes that have asked this member to join.
	NameTaken    []string          `json:"name_taken,omitempty"`   // names that such a node shares with a member, so that it needs an operator
	Replacements map[string]string `json:"replacements,omitempty"` // names of the nodes that will replace a member, by that member's name
}

// InSync reports whether the member has nothing left to repair.
func (r *Report) InSync() bool {
	return r.Unsure+r.Counting+len(r.Hints)+len(r.Lacking)+len(r.Uncompared) == 0 && r.Strays == 0
}
