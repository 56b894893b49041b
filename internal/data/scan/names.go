package scan

import "context"

// List implements [Lister].
func (c *Coordinator) List(ctx context.Context, q Query, visit func([]string) error) error {
	q.Sorted = q.Sorted || q.Limit > 0

	return c.asList(ctx, func(ctx context.Context) error {
		switch {
		case q.Bucket == "" && q.Sorted:
			return c.listSortedBuckets(ctx, q, visit)
		case q.Bucket == "":
			return c.listBuckets(ctx, q, nil, visit)
		case q.Sorted:
			return c.read(ctx, selection{Query: q, mode: keysSorted}, func(r *run) error {
				return r.mergeAll(&nameSink{run: r, visit: visit})
			})
		}

		return c.read(ctx, selection{Query: q, mode: keysSequential}, func(r *run) error {
			return r.readUnsorted(&nameSink{run: r, visit: visit}, nil)
		})
	})
}

// Count implements [Lister].
func (c *Coordinator) Count(ctx context.Context, q Query) (n int64, err error) {
	countNames := func(names []string) error {
		n += int64(len(names))
		return nil
	}

	if q.Bucket == "" || q.Limit > 0 {
		q.Sorted = false
		err = c.List(ctx, q, countNames)
		return n, err
	}

	err = c.asList(ctx, func(ctx context.Context) error {
		return c.read(ctx, selection{Query: q, mode: countKeys}, func(r *run) error {
			return r.readUnsorted(&nameSink{run: r, visit: countNames}, &n)
		})
	})
	return n, err
}

// readUnsorted reads the partitions that need no merge sequentially, and then merges the others. In
// mode countKeys, it adds the sequential names to count instead of visiting them.
func (r *run) readUnsorted(names *nameSink, count *int64) error {
	single, merged := r.splitPartitions()

	err := r.readSequential(single, func(resp *response) error {
		if r.mode == countKeys {
			*count += int64(resp.count)
			return nil
		}
		return names.visitPage(resp.decodedNames)
	})
	if err != nil {
		return err
	}

	r.mode = keysSorted
	return r.mergePartitions(merged, names)
}

// nameSink passes the live names of a merge to a visitor.
type nameSink struct {
	run   *run
	visit func([]string) error
	batch []string // reused for each call of visit
}

func (s *nameSink) add(name string, copies []replicaCopy) (isAdded bool, err error) {
	isLive := false
	for _, c := range copies {
		isLive = isLive || !c.mode.hasDeleted()
	}

	if !isLive {
		merged, err := mergeCopies(name, copies)
		if err != nil || !s.run.isLive(merged.Object) {
			return false, err
		}
	}

	s.batch = append(s.batch, name)
	return true, nil
}

func (s *nameSink) flush() (dropped int, err error) {
	err = s.visit(s.batch)
	s.batch = s.batch[:0]
	return 0, err
}

// visitPage passes the names of a validated sequential page to the visitor.
func (s *nameSink) visitPage(page string) error {
	for page != "" {
		var name string
		name, page, _ = cutName(page)
		s.batch = append(s.batch, name)

		if len(s.batch) == maxBatchNames || page == "" {
			if _, err := s.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}
