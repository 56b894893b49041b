// Package attempt says what a node knows about the earlier attempts of a write.
package attempt

// Kind classifies one attempt of a write. It means something only if the write has a request id.
type Kind uint8

const (
	// PossibleRetry is an attempt without a number. curl and proxies repeat a request unchanged, so
	// their first attempt looks like their retries.
	PossibleRetry Kind = iota
	// First is an attempt before which no node can have applied the write.
	First
	// CertainRetry follows an attempt that some node may have applied.
	CertainRetry
)

// Of returns the kind of the attempt with the given number. Clients count from 1, and 0 means that
// the number is unknown.
func Of(number int) Kind {
	switch {
	case number == 1:
		return First
	case number > 1:
		return CertainRetry
	}
	return PossibleRetry
}

// Number returns an attempt number of this kind, for a request to another node.
func (k Kind) Number() int {
	switch k {
	case First:
		return 1
	case CertainRetry:
		return 2
	}
	return 0
}
