package client

import (
	"cmp"
	"encoding/binary"
	"math/bits"
)

// This file repeats the hash with which nodes place keys, because the client may import neither package ring nor a library.
// The hash is a part of the stored format, so it never changes.

// hash returns the key's position on the ring, which is the XXH64 hash of
//
//	uvarint(len(type)) type uvarint(len(bucket)) bucket key
func (k Key) hash() uint64 {
	name := make([]byte, 0, 128)
	for _, part := range [...]string{cmp.Or(k.Type, "default"), k.Bucket} {
		name = append(binary.AppendUvarint(name, uint64(len(part))), part...)
	}
	return xxh64(append(name, k.Key...))
}

// The constants of XXH64.
const (
	prime1 uint64 = 0x9e3779b185ebca87
	prime2 uint64 = 0xc2b2ae3d27d4eb4f
	prime3 uint64 = 0x165667b19e3779f9
	prime4 uint64 = 0x85ebca77c2b2ae63
	prime5 uint64 = 0x27d4eb2f165667c5
)

// xxh64 returns the XXH64 hash of data with the seed 0.
func xxh64(data []byte) uint64 {
	mix := func(lane, word uint64) uint64 { return bits.RotateLeft64(lane+word*prime2, 31) * prime1 }
	length, sum := uint64(len(data)), prime5
	if len(data) >= 32 {
		lanes := [4]uint64{prime1, prime2, 0, 0}
		lanes[0] += prime2 // These two values overflow, so they cannot be constants.
		lanes[3] -= prime1
		for ; len(data) >= 32; data = data[32:] {
			for i := range lanes {
				lanes[i] = mix(lanes[i], binary.LittleEndian.Uint64(data[8*i:]))
			}
		}
		sum = 0
		for i, rotation := range [...]int{1, 7, 12, 18} {
			sum += bits.RotateLeft64(lanes[i], rotation)
		}
		for _, lane := range lanes {
			sum = (sum^mix(0, lane))*prime1 + prime4
		}
	}
	sum += length
	for ; len(data) >= 8; data = data[8:] {
		sum = bits.RotateLeft64(sum^mix(0, binary.LittleEndian.Uint64(data)), 27)*prime1 + prime4
	}
	if len(data) >= 4 {
		sum = bits.RotateLeft64(sum^uint64(binary.LittleEndian.Uint32(data))*prime1, 23)*prime2 + prime3
		data = data[4:]
	}
	for _, b := range data {
		sum = bits.RotateLeft64(sum^uint64(b)*prime5, 11) * prime1
	}
	sum = (sum ^ sum>>33) * prime2
	sum = (sum ^ sum>>29) * prime3
	return sum ^ sum>>32
}
