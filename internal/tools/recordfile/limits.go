package recordfile

import (
	"errors"
	"strings"
	"unicode"
)

// These limits and [MaxRecordBytes] bound the memory for one record. docs/develop/import-export.md states the main ones.
const (
	// maxFields limits the columns of a row, and the fields of a JSON record including its metadata and headers.
	maxFields = 100_000
	// maxSiblings is ten times the number of siblings that a node accepts for a key.
	maxSiblings = 1000
	// maxTypedItems limits the elements and fields in the value of a data type. A node stores far fewer by default.
	maxTypedItems = 1_000_000
	// maxMapDepth is the limit of a node on the nesting of the data type map.
	maxMapDepth = 16
	// maxHeaderBytes limits the header of a table.
	maxHeaderBytes = 4 << 20
	// maxDocumentDepth limits the nesting in an export of MongoDB or DynamoDB, because the conversion scans a value again at
	// each level. Those databases allow 100 and 32 levels.
	maxDocumentDepth = 128
	// maxEnvelopeBytes limits the part of a database's response that surrounds the records.
	maxEnvelopeBytes = 1 << 20
	// maxLookahead limits the entries of etcd that are held back until an entry has a value.
	maxLookahead = 100_000
	// maxSkippedBytes limits the search for the end of a record that is too long, because that record may be endless.
	maxSkippedBytes = 3 * MaxRecordBytes
	// maxNameBytes is how much of a name a message shows.
	maxNameBytes = 100
)

var (
	// errTooLong means that a record was skipped, and that reading can continue.
	errTooLong = errors.New("the record is longer than 32 MiB, which is the limit for one record")
	// errEndless is fatal, because the start of the next record cannot be found.
	errEndless = errors.New("the record is longer than 32 MiB, which is the limit for one record, " +
		"and cannot be skipped because it does not end within 96 MiB; check the file's format and line breaks")
	errTooManyFields   = errors.New("the record has more than 100,000 fields, which is the limit for one record")
	errTooManySiblings = errors.New("the record has more than 1,000 siblings, which is the limit for one record")
	errTooManyItems    = errors.New("the value has more than 1,000,000 elements and fields, which is the limit for one record")
	errMapTooDeep      = errors.New("the maps are nested more than 16 levels deep, which is the limit")
	errHeaderTooLong   = errors.New("the line is longer than 4 MiB, which is the limit for the header row of a CSV or TSV file")
	errDocumentTooDeep = errors.New("the document is nested more than 128 levels deep, which is the limit with --from")
	errTooDeep         = errors.New("the JSON is nested more than 10,000 levels deep, which is the limit")
)

// fieldCount counts the fields of one JSON record.
type fieldCount int

// add adds n to the count, and returns errTooManyFields if the count then exceeds maxFields.
func (c *fieldCount) add(n int) error {
	if *c += fieldCount(n); *c > maxFields {
		return errTooManyFields
	}
	return nil
}

// truncateName shortens a name from the input for a message.
func truncateName(name string) string {
	if len(name) <= maxNameBytes {
		return name
	}
	return strings.ToValidUTF8(name[:maxNameBytes], "") + "..."
}

// foldCase returns the same string for all names that are equal according to [strings.EqualFold].
func foldCase(name string) string {
	return strings.Map(func(r rune) rune {
		if r <= unicode.MaxASCII {
			return unicode.ToLower(r)
		}
		least := r
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			least = min(least, other)
		}
		if least <= unicode.MaxASCII {
			return unicode.ToLower(least)
		}
		return least
	}, name)
}
