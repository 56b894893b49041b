package bulk

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/client"
)

// storer makes attempts at storing items. It is safe for concurrent use.
type storer struct {
	client *client.Client
	bucket client.Bucket
	opts   client.PutOptions

	mu       sync.Mutex
	siblings bool // the bucket keeps siblings; false also means that nobody has asked
	accepted bool // a context of the file
	refused  int  // contexts of the file
}

// siblingReaders is how many keys are looked at together for siblings.
const siblingReaders = 8

// maxForeign is after how many refused contexts a file counts as one of another cluster.
const maxForeign = 100

// errOneValue is why siblings are not stored where the last one would replace the others.
var errOneValue = errors.New("the key has siblings, but this bucket keeps only one value per key; " +
	"set allow_mult to true and last_write_wins to false, or merge the siblings in the source")

// store makes one attempt at storing items, in few requests. A value is sent with its context from the file. So it replaces
// what was exported, and nothing newer. store leaves out contexts of another cluster: nobody has read these values here.
func (s *storer) store(ctx context.Context, items []*item) {
	items = s.check(ctx, items)
	if s.contextsAreForeign() {
		for _, i := range items {
			i.context = ""
		}
	}
	s.send(ctx, items)
	var again []*item
	for _, i := range items {
		if i.context != "" && s.judgeContext(i.err) {
			i.context = ""
			again = append(again, i)
		}
	}
	if len(again) > 0 {
		s.send(ctx, again)
	}
}

// replace makes one attempt at storing each item in place of what its key holds: it reads the
// context first. Later attempts repeat the writes as they were, so that what the first has stored stays.
func (s *storer) replace(ctx context.Context, items []*item) {
	for _, i := range s.check(ctx, items) {
		if !i.read {
			if i.context, i.err = s.contextOf(ctx, i.key); i.err != nil {
				continue
			}
			i.read = true
		}
		s.put(ctx, i)
	}
}

// contextOf returns the context of what a key holds, of its deletion if it was deleted.
func (s *storer) contextOf(ctx context.Context, key string) (string, error) {
	q := s.opts.Quorum
	obj, err := s.client.Head(ctx, s.bucket.Key(key), client.GetOptions{
		Quorum: client.Quorum{Consistency: q.Consistency, NodeConfirms: q.NodeConfirms, Timeout: q.Timeout}, // what a read takes of them
	})
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		return missing.Context, nil
	}
	if err != nil {
		return "", err
	}
	return obj.Context, nil
}

// withSiblings returns how many of the keys have siblings. One that cannot be read now counts as having none.
func (s *storer) withSiblings(ctx context.Context, keys []string) int {
	var have atomic.Int64
	var readers sync.WaitGroup
	for part := range slices.Chunk(keys, maxBeside/siblingReaders) {
		readers.Go(func() {
			for _, key := range part {
				if o, err := s.client.Head(ctx, s.bucket.Key(key), client.GetOptions{}); err == nil && o.Siblings {
					have.Add(1)
				}
			}
		})
	}
	readers.Wait()
	return int(have.Load())
}

// send stores the values that are not stored yet.
func (s *storer) send(ctx context.Context, items []*item) {
	var ops []client.BatchOp
	for _, i := range items {
		i.err = nil
		for _, v := range i.values {
			if !v.stored {
				ops = append(ops, client.BatchOp{Kind: client.BatchPut, Key: i.key, Value: v.Value, Context: i.context, RequestID: v.requestID})
			}
		}
	}
	results, _ := s.client.BatchDo(ctx, s.bucket, ops, client.BatchOptions{Quorum: s.opts.Quorum})
	if results == nil { // one that cannot be sent, say for the name of its metadata, has kept all back
		for _, i := range items {
			s.put(ctx, i)
		}
		return
	}
	for _, i := range items {
		for n := range i.values {
			v := &i.values[n]
			if v.stored {
				continue
			}
			r := results[0]
			results = results[1:]
			if v.stored = r.Err == nil; !v.stored {
				i.err = r.Err
			} else if len(i.values) == 1 { // of one that stands alone the node may tell the context for the next write
				i.beside = r.Object.Context == ""
			}
		}
	}
}

// put stores an item's values one by one.
func (s *storer) put(ctx context.Context, i *item) {
	i.err = nil
	for n := range i.values {
		v := &i.values[n]
		if v.stored {
			continue
		}
		o := s.opts
		o.Context, o.RequestID = i.context, v.requestID
		if _, err := s.client.Put(ctx, s.bucket.Key(i.key), v.Value, o); err != nil {
			i.err = err
			return
		}
		v.stored = true
	}
}

// check returns the items that may be stored: siblings only where the bucket keeps them.
func (s *storer) check(ctx context.Context, items []*item) []*item {
	return slices.DeleteFunc(slices.Clone(items), func(i *item) bool {
		if len(i.values) == 1 {
			return false
		}
		i.err = s.keepsSiblings(ctx)
		return i.err != nil
	})
}

// keepsSiblings returns an error if the bucket does not, or if that cannot be found out.
func (s *storer) keepsSiblings(ctx context.Context) error {
	s.mu.Lock()
	known := s.siblings
	s.mu.Unlock()
	if known {
		return nil
	}
	props, err := s.client.Properties(ctx, s.bucket)
	if err != nil {
		return err
	}
	if props["allow_mult"] != true || props["last_write_wins"] == true {
		return errOneValue
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.siblings = true
	return nil
}

// contextsAreForeign reports whether many contexts of the file were refused and none was accepted.
func (s *storer) contextsAreForeign() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.accepted && s.refused >= maxForeign
}

// judgeContext reports whether err refuses the context that a write was sent with.
func (s *storer) judgeContext(err error) (refused bool) {
	refused = errors.Is(err, client.ErrBadContext)
	s.mu.Lock()
	defer s.mu.Unlock()
	if refused {
		s.refused++
	} else if err == nil {
		s.accepted = true
	}
	return refused
}
