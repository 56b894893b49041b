package keyops

import (
	"errors"
	"fmt"

	"cartwheel/internal/model/crdt"
)

// Error reports that a rule has rejected an operation, or that a linearizable key is unavailable.
type Error struct {
	Code Code
	Text string // complete lines for the client
	// RiakText, if set, is the released text that replaces Text in the Riak-compatible API.
	RiakText string
	Causes   []error // the failures of the owners, if the key is unavailable
}

func (e *Error) Error() string { return e.Text }

// Code classifies an [Error].
type Code uint8

const (
	InvalidOption Code = iota // the expiry or the session token is invalid
	InvalidValue
	NoDataType    // the bucket holds plain values
	WrongDataType // the action does not suit the bucket or the stored value
	LossyCounter  // the bucket of a legacy counter discards siblings
	ContextRequired
	ConditionFailed
	Conflict
	RequestIDReused
	Unavailable
	Overloaded
	UnsupportedEncoding
	NotReady // the node's time is unconfirmed, and the operation has had no effect
)

var (
	// ErrNotFound ends a delete that has found no live value. A Source may return it, and Run turns it into Result.NotFound.
	ErrNotFound = errors.New("not found")
	// ErrTypeMissing reports a valid write that has had no effect, because its built-in bucket type does not exist. The caller
	// may create the type, update Op.Kind, call LoadBucket, and run the operation again.
	ErrTypeMissing = reject(Unavailable, "the built-in bucket type has not been created yet; try again\n")

	errContextRequired = &Error{Code: ContextRequired,
		Text: fmt.Sprintf(contextRequired, "X-Cartwheel-Context"), RiakText: fmt.Sprintf(contextRequired, "X-Riak-Vclock")}
)

const contextRequired = "the key already has a value, and this bucket requires a context to overwrite it " +
	"(require_context); read the key, and send its %s with the write\n"

func reject(code Code, text string) error { return &Error{Code: code, Text: text} }

// NoDataTypeError rejects an operation in a bucket type without a data type.
func NoDataTypeError(bucketType string) error {
	text := fmt.Sprintf("The bucket type %q holds plain values. Use a built-in type (counters, sets, gsets, maps or hlls), "+
		"or create a bucket type with the property datatype.\n", bucketType)
	return &Error{Code: NoDataType, Text: text, RiakText: "Bucket datatype 'undefined' is not a supported type.\n" + text}
}

// plainWriteError rejects a put in a bucket with the data type t.
func plainWriteError(t crdt.Type) error {
	return reject(WrongDataType, "this bucket has the data type "+t.String()+
		`, so it does not accept plain values; POST an operation to .../datatypes/KEY, or use the op "update" in a batch`+"\n")
}
