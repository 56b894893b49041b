package storage

import (
	"errors"
	"fmt"
)

var (
	// ErrFenced is wrapped by the error of a write that the store refuses because it has failed or is
	// in read-only mode. The text says why and what to do. Unless the error also wraps ErrNoSpace, the
	// outcome of a write that was in flight is unknown.
	ErrFenced = errors.New("storage: the node is read-only")
	// ErrNoSpace is wrapped by the error of an operation that the disk has no room for. Nothing was
	// written and no dot was assigned. The error also wraps ErrBusy if the store is reclaiming space
	// for the operation, and ErrFenced otherwise.
	ErrNoSpace = errors.New("storage: the disk is full")
	// ErrClosed is the error of operations after Close.
	ErrClosed = errors.New("storage: closed")
	// ErrBusy is the error of writes that find the queue full, or compactions far behind. Nothing
	// was written.
	ErrBusy = errors.New("storage: too many writes are waiting")
	// ErrHintsFull is wrapped by the error of a Put or Merge of a hint that Config.MaxHintBytes has no
	// room for. Nothing was written and no dot was minted.
	ErrHintsFull = errors.New("storage: the hint space is full")
	// ErrEmptied is wrapped by the error of Open when MustExist finds no database of the owner.
	ErrEmptied = errors.New("storage: the store is missing or empty")
	// ErrOwner is wrapped by the error of Open when the database belongs to another owner.
	ErrOwner = errors.New("storage: the store belongs to another node")
	// ErrCorrupt is wrapped by the error of a read whose record fails its checksum or its decoding.
	ErrCorrupt = errors.New("storage: corrupt record")
)

// ReadOnlyError is the error of [Store.Fenced]. It lets a caller show the cause without the advice that follows it.
type ReadOnlyError struct {
	Cause   string // why the store is read-only
	TooFull bool   // the disk is too full even for deletes

	err error
}

func (e *ReadOnlyError) Error() string { return e.err.Error() }

func (e *ReadOnlyError) Unwrap() error { return e.err }

// noSpaceError is described at ErrNoSpace.
type noSpaceError struct {
	text string
	busy bool
}

func (e *noSpaceError) Error() string { return e.text }

func (e *noSpaceError) Unwrap() []error {
	if e.busy {
		return []error{ErrNoSpace, ErrBusy}
	}
	return []error{ErrNoSpace, ErrFenced}
}

// TooLargeError refuses a put: its value, or the object with it, exceeds a limit. Nothing was
// written and no dot was minted.
type TooLargeError struct {
	Size, Limit int64 // bytes
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("storage: %d bytes exceed the limit of %d", e.Size, e.Limit)
}

// TooManySiblingsError refuses a put that would leave an object with more siblings than the
// limit. Nothing was written and no dot was minted.
type TooManySiblingsError struct {
	Count, Limit int
}

func (e *TooManySiblingsError) Error() string {
	return fmt.Sprintf("storage: %d siblings exceed the limit of %d; read the object and write back with its context",
		e.Count, e.Limit)
}
