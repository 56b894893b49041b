package check

import (
	"strconv"
	"strings"
)

// votes holds the fields of a receipt that say which replicas a request has counted.
type votes struct{ owners, fallbacks, n, ring int }

// parseVotes returns the votes in the text of a receipt. A missing field is zero.
func parseVotes(receipt string) votes {
	var v votes
	for field := range strings.FieldsSeq(receipt) {
		name, value, _ := strings.Cut(field, "=")
		number, err := strconv.Atoi(value)
		if err != nil {
			continue // Other fields, such as the zones, are not numbers.
		}

		switch name {
		case "primaries":
			v.owners = number
		case "fallbacks":
			v.fallbacks = number
		case "n":
			v.n = number
		case "ring":
			v.ring = number
		}
	}
	return v
}

// sharesOwnerWith reports whether two requests for one key have certainly counted the same owner.
func (v votes) sharesOwnerWith(other votes) bool {
	return v.ring == other.ring && v.owners+other.owners > max(v.n, other.n)
}

// visibleTo returns a filter for the writes that a read of the load phase must include.
func (k *keyHistory) visibleTo(read *Op) func(*write) bool {
	comparesReceipts := k.comparesReceipts && !read.Final
	readVotes := parseVotes(read.Receipt)

	return func(w *write) bool {
		switch {
		case !w.isAcknowledged() || w.end >= read.Start:
			return false
		case read.isStrict() && w.strict:
			return true
		}
		return comparesReceipts && readVotes.sharesOwnerWith(w.votes)
	}
}
