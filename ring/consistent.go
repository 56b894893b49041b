package ring

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const maxConsistentTypes = 1000

// BuiltInConsistentType is the name of the only consistent type that can be opened without a reservation.
const BuiltInConsistentType = "consistent"

// ErrTooManyConsistentTypes means that a document has no room for another consistent type.
var ErrTooManyConsistentTypes = errors.New("the ring has the maximum of 1,000 consistent bucket types")

// A ConsistentType is a bucket type whose keys are linearizable. It is a part of the ring document and not only a bucket
// property, because all members must agree on it, and on its number of replicas, before any of them serves its keys.
type ConsistentType struct {
	Name string `json:"name"`
	N    int    `json:"n"` // the n_val of all buckets of the type
	// Open is false while the name is only reserved. A reservation lasts for one version: the next version opens the type or
	// drops the entry. An open type is never changed or removed.
	Open bool `json:"open,omitempty"`
}

// ConsistentType returns the entry for the bucket type with the given name, or false if the ring has none.
func (r *Ring) ConsistentType(name string) (ConsistentType, bool) {
	types := r.doc.ConsistentTypes
	if i, ok := slices.BinarySearchFunc(types, name, func(t ConsistentType, name string) int { return strings.Compare(t.Name, name) }); ok {
		return types[i], true
	}
	return ConsistentType{}, false
}

// ConsistentTypes returns all entries, sorted by name. The caller must not modify the slice.
func (r *Ring) ConsistentTypes() []ConsistentType { return r.doc.ConsistentTypes }

// ConsistentType is like [Ring.ConsistentType], but does not need the entries to be sorted.
func (d Document) ConsistentType(name string) (ConsistentType, bool) {
	if i := slices.IndexFunc(d.ConsistentTypes, func(t ConsistentType) bool { return t.Name == name }); i >= 0 {
		return d.ConsistentTypes[i], true
	}
	return ConsistentType{}, false
}

func (t ConsistentType) isReserved() bool { return !t.Open }

// HasReservation reports whether d reserves a name for a consistent type.
func (d Document) HasReservation() bool {
	return slices.ContainsFunc(d.ConsistentTypes, ConsistentType.isReserved)
}

// ReserveConsistentType returns the next version of d, which reserves a name for a consistent type with n replicas. It fails
// if d lists the name or has a reservation, if a membership change is in progress, or if the result would be invalid.
func (d Document) ReserveConsistentType(name string, n int) (Document, error) {
	switch _, isListed := d.ConsistentType(name); {
	case isListed:
		return Document{}, fmt.Errorf("ring: the consistent type %.80q is already listed", name)
	case d.HasReservation():
		return Document{}, errors.New("ring: another consistent type is being created")
	case d.Stage != StageNone || d.hasLeftMember() || d.Invites():
		return Document{}, errors.New("ring: a membership change is in progress")
	case len(d.ConsistentTypes) >= maxConsistentTypes:
		return Document{}, ErrTooManyConsistentTypes
	}
	next := d.nextVersion()
	next.ConsistentTypes = append(next.ConsistentTypes, ConsistentType{Name: name, N: n})
	if err := next.Validate(); err != nil {
		return Document{}, fmt.Errorf("ring: the consistent type would produce an invalid ring: %w", err)
	}
	return next.canonicalCopy(), nil
}

// OpenReservation returns the next version of d, in which the reserved type is open.
func (d Document) OpenReservation() Document {
	next := d.nextVersion()
	next.ConsistentTypes = d.canonicalCopy().ConsistentTypes
	for i := range next.ConsistentTypes {
		next.ConsistentTypes[i].Open = true
	}
	return next
}

// OpenBuiltInType returns the next version of d, in which the built-in consistent type is open with the default number of
// replicas. It fails in the same cases as [Document.ReserveConsistentType].
func (d Document) OpenBuiltInType() (Document, error) {
	next, err := d.ReserveConsistentType(BuiltInConsistentType, d.N)
	for i := range next.ConsistentTypes {
		next.ConsistentTypes[i].Open = true
	}
	return next, err
}

// DropReservation returns the next version of d, in which the reserved name is free again. Every version that changes the
// members drops the reservation too, so a reservation never blocks such a change.
func (d Document) DropReservation() Document { return d.nextVersion() }

// CheckConsistentTypesOf returns an error if later, which is a later version of d, changes or removes a type that is open
// in d. If later follows d directly, it may also open only the type that d has reserved, or the built-in type.
func (d Document) CheckConsistentTypesOf(later Document) error {
	added := make(map[ConsistentType]bool, len(later.ConsistentTypes))
	for _, t := range later.ConsistentTypes {
		added[t] = true
	}
	if _, isListed := d.ConsistentType(BuiltInConsistentType); !isListed {
		delete(added, ConsistentType{Name: BuiltInConsistentType, N: d.N, Open: true})
	}
	for _, t := range d.ConsistentTypes {
		if t.Open && !added[t] {
			return fmt.Errorf("ring: version %d changes or removes the consistent type %.80q", later.Version, t.Name)
		}
		t.Open = true
		delete(added, t)
	}
	for _, t := range later.ConsistentTypes {
		if t.Open && added[t] && later.Version == d.Version+1 {
			return fmt.Errorf("ring: version %d opens the consistent type %.80q, which was not reserved", later.Version, t.Name)
		}
	}
	return nil
}

// validateConsistentTypes checks the number of consistent types, and that each has a valid n and a unique name that a
// client could give to a bucket type.
func (d Document) validateConsistentTypes(p *problems) {
	p.checkRange("number of consistent types", len(d.ConsistentTypes), 0, maxConsistentTypes)
	seen := make(map[string]bool, len(d.ConsistentTypes))
	for i, t := range d.ConsistentTypes {
		prefix := fmt.Sprintf("consistent type %d (%.80q): ", i, t.Name)
		p.checkText(prefix+"name", t.Name, 1, maxTextBytes)
		if t.N != PinnedNVal(d.N) || !d.SetsReplication() {
			p.checkRange(prefix+"n", t.N, 1, maxN)
		}
		if t.Name == DefaultType || t.Name == "." || t.Name == ".." || strings.Contains(t.Name, "/") {
			p.addf(`%sname must not contain a slash, and must not be "default", "." or ".."`, prefix)
		}
		if seen[t.Name] {
			p.addf("%sname is used twice", prefix)
		}
		seen[t.Name] = true
	}
}
