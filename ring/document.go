package ring

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// The defaults for the Document of a new cluster. A Document must state all values explicitly,
// because zero does not select a default.
const (
	DefaultPartitions = 256
	DefaultN          = 3
	DefaultTokens     = 256
)

// A format number covers the encoding and the placement algorithm. A node with a different
// algorithm would compute different owners, so it must reject the document. A document is encoded
// in the lowest format that can represent it. The format is part of the hashed bytes, so a stored
// document must keep it.
const (
	basicFormat       = 1
	extendedFormat    = 2 // adds stages, replaced and force-removed members, Realm and Label
	consistentFormat  = 3 // adds ConsistentTypes
	replicationFormat = 4 // adds Replication and NextReplication
)

// MaxFormat returns the highest document format that this package can read.
func MaxFormat() int { return replicationFormat }

// Status is the lifecycle state of a member.
type Status string

// A joining member owns no partitions yet, and a leaving member still owns its partitions.
const (
	StatusJoining Status = "joining"
	StatusMember  Status = "member"
	StatusLeaving Status = "leaving"
	StatusLeft    Status = "left" // owns no partitions, but may still have data to hand over
)

// Stage is the phase of a membership change, which moves partitions from the current owners to the
// next owners. See [Ring] for the placement in each stage.
type Stage string

// In StageCopying and StageSwitching, writes go to both the current and the next owners.
const (
	StageNone      Stage = ""          // no partitions are moving
	StageCopying   Stage = "copying"   // the next owners copy their data; reads go to the current owners
	StageSwitching Stage = "switching" // reads go to the next owners
)

// Place is a member's weight and zone. Together with its tokens, they determine which partitions
// the member owns.
type Place struct {
	Weight int    `json:"weight"`
	Zone   string `json:"zone,omitempty"`
}

// A Member is a node's entry in the ring document.
type Member struct {
	UUID string `json:"uuid"` // permanent identity, from which the tokens derive
	Name string `json:"name"` // display name; unique within a document
	// HTTP and Peer are the node's addresses when the entry was created. The node may have moved
	// since.
	HTTP   string `json:"http,omitempty"`
	Peer   string `json:"peer,omitempty"`
	Zone   string `json:"zone,omitempty"` // a member without a zone counts as a zone of its own
	Weight int    `json:"weight"`         // relative share of the data, 1 to 100
	Status Status `json:"status"`
	Tokens string `json:"tokens,omitempty"` // if set, the UUID of a replaced member, from which the tokens derive instead
	Next   Place  `json:"next,omitzero"`    // the weight and zone after the change in progress; zero if unchanged
	Dead   bool   `json:"dead,omitempty"`   // force-removed: other nodes do not call it, serve it or wait for it
}

// isOwner reports whether the member may own partitions in the current placement.
func (m Member) isOwner() bool { return m.Status != StatusJoining && m.Status != StatusLeft }

// isNextOwner reports whether the member may own partitions after the change in progress.
func (m Member) isNextOwner() bool { return m.Status == StatusJoining || m.Status == StatusMember }

// tokenUUID returns the UUID from which the member's tokens derive.
func (m Member) tokenUUID() string { return cmp.Or(m.Tokens, m.UUID) }

// A Document is one version of the cluster's agreed configuration: its members and the parameters
// of the placement. The order of Members and Removed is irrelevant, because Encode and Hash sort
// both by UUID.
type Document struct {
	Cluster    string   `json:"cluster"`          // UUID, the same in all versions
	Version    uint64   `json:"version"`          // starts at 1
	Parent     string   `json:"parent,omitempty"` // Hash of the previous version; empty in version 1
	Partitions int      `json:"partitions"`       // Q, a power of two from 1 to 65536, the same in all versions
	N          int      `json:"n"`                // the initial replication factor and the default n_val, 1 to 64, the same in all versions
	Tokens     int      `json:"tokens"`           // tokens per unit of weight, 1 to 4096
	Members    []Member `json:"members"`
	Removed    []string `json:"removed,omitempty"` // UUIDs of former members, which can never rejoin
	Stage      Stage    `json:"stage,omitempty"`
	// Realm is the UUID to which client contexts and backups are bound. It defaults to Cluster.
	Realm string `json:"realm,omitempty"`
	// Label distinguishes a part of the cluster that bootstrapped separately, or that continued
	// without the other members, from the rest of the cluster. It defaults to Cluster.
	Label string `json:"label,omitempty"`
	// ConsistentTypes lists the bucket types whose keys are linearizable, sorted by name.
	ConsistentTypes []ConsistentType `json:"consistent_types,omitempty"`
	// Replication, if set, is the replication factor that has replaced N. NextReplication replaces it with the change in progress.
	Replication     Replication `json:"replication,omitzero"`
	NextReplication Replication `json:"next_replication,omitzero"`
}

// Part returns the id of the group of nodes that uses this ring: Label if the group has
// bootstrapped separately or split off from the cluster, and otherwise Cluster. Nodes whose rings
// have different parts treat each other as members of different clusters.
func (d Document) Part() string { return cmp.Or(d.Label, d.Cluster) }

// minFormat returns the lowest format that can represent d.
func (d Document) minFormat() int {
	if d.SetsReplication() {
		return replicationFormat
	}
	if len(d.ConsistentTypes) > 0 {
		return consistentFormat
	}
	needsExtendedFormat := func(m Member) bool {
		return m.Tokens != "" || m.Next != Place{} || m.Dead || m.Status == StatusLeft
	}
	if d.Stage != StageNone || d.Realm != "" || d.Label != "" || slices.ContainsFunc(d.Members, needsExtendedFormat) {
		return extendedFormat
	}
	return basicFormat
}

// canonicalCopy returns a deep copy of d with Members and Removed sorted by UUID, which is the
// order of the encoding.
func (d Document) canonicalCopy() Document {
	d.Members = slices.Clone(d.Members)
	slices.SortStableFunc(d.Members, func(a, b Member) int { return strings.Compare(a.UUID, b.UUID) })
	d.Removed = slices.Clone(d.Removed)
	slices.Sort(d.Removed)
	d.ConsistentTypes = slices.Clone(d.ConsistentTypes)
	slices.SortStableFunc(d.ConsistentTypes, func(a, b ConsistentType) int { return strings.Compare(a.Name, b.Name) })
	return d
}

// encodedDocument is the JSON form of a document.
type encodedDocument struct {
	Format int `json:"format"`
	Document
}

// marshal returns the canonical encoding of d without validating it.
func (d Document) marshal() []byte {
	b, err := json.Marshal(encodedDocument{Format: d.minFormat(), Document: d.canonicalCopy()})
	if err != nil {
		// This cannot happen, because a document has only fields that JSON can represent.
		panic(fmt.Sprintf("ring: encode document: %v", err))
	}
	return b
}

// Encode returns the canonical encoding of d, which is one line of JSON. Equal documents have equal
// encodings. If d is not valid, Encode returns the error of Validate.
func (d Document) Encode() ([]byte, error) {
	if err := d.Validate(); err != nil {
		return nil, fmt.Errorf("ring: encode document: %w", err)
	}
	return d.marshal(), nil
}

// Hash returns the SHA-256 of the canonical encoding as 64 lower-case hex digits. The next version
// stores it in Parent.
func (d Document) Hash() string {
	sum := sha256.Sum256(d.marshal())
	return hex.EncodeToString(sum[:])
}

// DecodeDocument is the inverse of Encode. It accepts only the canonical encoding of a valid
// document, so the bytes, the document and its hash determine each other. It keeps no reference to
// b. The error for a document from a newer version names the unsupported format.
func DecodeDocument(b []byte) (Document, error) {
	// Decode only the format first, because a newer format may have unknown fields.
	var probe struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(b, &probe); err != nil {
		return Document{}, fmt.Errorf("ring: decode document: %w", err)
	}
	if probe.Format < basicFormat || probe.Format > MaxFormat() {
		return Document{}, fmt.Errorf("ring: decode document: format %d is not supported; this binary supports formats %d to %d",
			probe.Format, basicFormat, MaxFormat())
	}
	var e encodedDocument
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&e); err != nil {
		return Document{}, fmt.Errorf("ring: decode document: %w", err)
	}
	if err := e.Validate(); err != nil {
		return Document{}, fmt.Errorf("ring: decode document: %w", err)
	}
	// Reject other spellings, such as extra spaces or reordered, repeated or differently cased
	// fields. Otherwise one document would have two encodings, and a caller that hashes the bytes
	// would get two hashes.
	if !bytes.Equal(b, e.marshal()) {
		return Document{}, fmt.Errorf("ring: decode document: version %d is not in canonical form", e.Version)
	}
	return e.Document, nil
}
