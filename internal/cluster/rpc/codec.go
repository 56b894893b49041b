package rpc

import (
	"encoding/json"

	"cartwheel/internal/base/wire"
)

// Codec converts a request or a response to and from its payload.
type Codec[T any] struct {
	Encode func(T) ([]byte, error)
	Decode func([]byte) (T, error)
}

// JSON returns a codec that uses encoding/json.
func JSON[T any]() Codec[T] {
	return Codec[T]{
		Encode: func(v T) ([]byte, error) { return json.Marshal(v) },
		Decode: func(payload []byte) (v T, err error) {
			err = json.Unmarshal(payload, &v)
			return v, err
		},
	}
}

// Binary returns a codec for a message that consists of the fields of package wire. Decoding fails with an error that
// wraps malformed if read fails or leaves bytes over.
func Binary[T any](malformed error, appendTo func(T, []byte) []byte, read func(*wire.Reader) T) Codec[T] {
	return Codec[T]{
		Encode: func(v T) ([]byte, error) { return appendTo(v, make([]byte, 0, 256)), nil },
		Decode: func(payload []byte) (T, error) {
			r := wire.Read(payload, malformed)
			v := read(&r)
			return v, r.End()
		},
	}
}

// Bytes returns a codec that passes the payload through without copying it.
func Bytes() Codec[[]byte] {
	same := func(payload []byte) ([]byte, error) { return payload, nil }
	return Codec[[]byte]{Encode: same, Decode: same}
}

// String returns a codec whose payload is the bytes of a string.
func String() Codec[string] {
	return Codec[string]{
		Encode: func(s string) ([]byte, error) { return []byte(s), nil },
		Decode: func(payload []byte) (string, error) { return string(payload), nil },
	}
}

// None is the type of a request or response that has no content.
type None = struct{}

// Empty returns a codec that sends an empty payload and ignores the payload that it receives, so
// that a later release can add one.
func Empty() Codec[None] {
	return Codec[None]{
		Encode: func(None) ([]byte, error) { return nil, nil },
		Decode: func([]byte) (None, error) { return None{}, nil },
	}
}
