package reap

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/internal/repair/throttle"
	"cartwheel/storage"
)

// A page of a bucket drop ends when it has selected pageRecords records, or at one of these limits.
const (
	maxPageNames = 4096
	maxPageBytes = 16 << 20
)

// expiredScan is a member's search for one page of the expired values that a bucket drop frees.
type expiredScan struct {
	expiredRequest
	counts     *Counts
	bucket     Bucket
	partitions int
	free       freeFunc

	names, bytes, selected int
	response               expiredResponse
}

// serveExpired frees one page of expired values for [Reaper.FreeExpired].
func (r *Reaper) serveExpired(view *cluster.View, request []byte) ([]byte, error) {
	s := expiredScan{counts: r.cfg.Counts, partitions: view.Ring.Partitions()}
	if err := json.Unmarshal(request, &s.expiredRequest); err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	s.bucket = s.counts.bucketOf(string(s.Prefix))

	err := r.freeValues(func(free freeFunc) error {
		s.free = free
		return s.scanStore(r.cfg.Store)
	})
	switch {
	case errors.Is(err, storage.ErrBusy):
		return json.Marshal(expiredResponse{Busy: true})
	case err != nil:
		return nil, err
	}

	s.response.Cost = s.selected + throttle.ScanCost(s.names, s.bytes)
	return json.Marshal(s.response)
}

// scanStore scans the local records, and then the hints for each owner, until the page is full.
func (s *expiredScan) scanStore(store *storage.Store) error {
	owners := []string{""}
	for _, hints := range store.Hints() {
		owners = append(owners, hints.Owner)
	}
	slices.Sort(owners)

	for _, owner := range owners {
		if owner < s.From.Hint {
			continue
		}

		err := store.Range(owner, func(names *storage.Cursor) error { return s.scanPartitions(names, owner) })
		if err != nil || s.response.Next != nil {
			return err
		}
	}
	return nil
}

// scanPartitions scans the hints for one owner, or the local records if hint is "".
func (s *expiredScan) scanPartitions(names *storage.Cursor, hint string) error {
	var from storePosition
	if hint == s.From.Hint {
		from = s.From
	}
	names.SetNow(time.UnixMilli(s.Now))
	names.SetPrefix(string(s.Prefix))

	for p := int(from.Partition); p < s.partitions; p++ {
		partition := uint16(p)
		start := string(from.Name)
		from.Name = nil
		if t := s.counts.forPartition(partition); hint == "" && t.Counted && t.Counts.Expiring == 0 {
			continue
		}

		for ok := names.Seek(partition, start); ok; ok = names.Next() {
			if s.isFull() {
				s.response.Next = &storePosition{hint, partition, bytes.Clone(names.Name())}
				return nil
			}

			// The store reports a corrupt record to the node, and anti-entropy replaces that record.
			err := s.examine(names, storage.Key{Hint: hint, Partition: partition, Name: string(names.Name())})
			if err != nil && !errors.Is(err, storage.ErrCorrupt) {
				return err
			}
		}
		if err := names.Err(); err != nil {
			return err
		}
	}
	return nil
}

func (s *expiredScan) isFull() bool {
	return s.selected >= pageRecords || s.names >= maxPageNames || s.bytes >= maxPageBytes
}

// examine selects the iterator's current record if the drop frees its values.
func (s *expiredScan) examine(names *storage.Cursor, key storage.Key) error {
	s.names++
	isLive, err := names.Live(func([]byte) bool { return s.bucket.LastWriteWins })
	if err != nil || isLive {
		return err
	}

	o, err := names.Object()
	s.bytes += o.Size()
	if err != nil || !s.bucket.isFreedByDrop(o, s.Before, s.Now) {
		return err
	}

	s.selected++
	if register.Is(o) {
		s.response.Registers = append(s.response.Registers, []byte(key.Name))
	} else {
		s.free(key, o)
	}
	return nil
}
