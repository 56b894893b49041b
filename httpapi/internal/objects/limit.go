package objects

import "cartwheel/internal/data/keyops"

// valueLimit returns the size of the largest body that the write may have.
func (q *Request) valueLimit() int64 {
	if q.Action == keyops.Put && q.Bucket.MaxValueBytes > 0 {
		return int64(q.Bucket.MaxValueBytes)
	}
	return q.group.cfg.MaxValueBytes
}
