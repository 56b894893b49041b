package bulk

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"

	"cartwheel/client"
	"cartwheel/internal/tools/job"
)

// WaitForTransfers is the advice for lists that disagree.
const WaitForTransfers = `stop all writers, wait until "riak admin transfers" shows no transfers, and import again`

// BucketList is the union of Riak's lists of buckets.
type BucketList struct {
	Names []string // sorted
	Doubt error    // why Names may lack buckets, or nil
	Notes []string // messages for the user
	// Surplus is the number of buckets that have keys only in Cartwheel.
	Surplus int
}

// listCount returns how often the import lists each bucket, and the buckets themselves.
func (m *Importer) listCount() int {
	if m.isQuick() || m.DryRun {
		return 1
	}
	return lastPassLists
}

// anyBucket returns a bucket that has the properties of the type.
func (m *Importer) anyBucket() client.Bucket { return client.Bucket{Type: m.Type, Name: "any"} }

// Buckets lists Riak's buckets. If there are none, it creates the bucket type, which Run would otherwise do.
func (m *Importer) Buckets(ctx context.Context) (list BucketList, err error) {
	// Make one request without retries first, so that a wrong address or type is reported
	// immediately.
	if _, err := m.riakProperties(ctx, m.anyBucket()); err != nil {
		return list, cmp.Or(ctx.Err(), err)
	}

	union := map[string]bool{}
	shortest := maxBuckets
	for i := 0; i < m.listCount() && err == nil; i++ {
		names := map[string]bool{}
		begin := func() { clear(names) }
		err = m.listWithRetries(ctx, client.Bucket{Type: m.Type}, begin, func(name string) error {
			names[name] = true
			union[name] = true
			if len(union) > maxBuckets {
				return fmt.Errorf("there are more than %d buckets; specify which buckets to import", maxBuckets)
			}
			return nil
		})
		shortest = min(shortest, len(names))
	}

	list.Names = slices.Sorted(maps.Keys(union))
	switch {
	case err != nil && !m.affectsOneBucket(ctx, err):
		return list, err
	case err != nil:
		list.Doubt = fmt.Errorf("list the buckets: %w; name the missing buckets with --bucket", err)
	case shortest < len(union):
		list.Doubt = errors.New("the lists of Riak's buckets disagree; " + WaitForTransfers)
	}
	m.bucketsInDoubt = list.Doubt != nil

	if len(union) == 0 && isCustomType(m.Type) {
		if list.Notes, err = m.prepareEmptyType(ctx); err != nil {
			return list, err
		}
	}
	if m.DryRun {
		return list, nil
	}

	var notes []string
	err = m.listInCartwheel(ctx, func(opts client.ListOptions) (err error) {
		list.Surplus, notes, err = m.findSurplusBuckets(ctx, union, opts)
		return err
	})
	list.Notes = append(list.Notes, notes...)
	return list, err
}

// listInCartwheel calls list with the options for all zones, and again after a temporary failure. m keeps any gaps.
func (m *Importer) listInCartwheel(ctx context.Context, list func(client.ListOptions) error) error {
	return m.retryTransient(ctx, func() error {
		return m.ReadDespiteGaps(func(isPartial bool) error {
			return list(client.ListOptions{Timeout: listTimeout, Scope: client.ScopeCluster, Partial: isPartial})
		})
	})
}

// findSurplusBuckets counts the buckets that only Cartwheel has, and names the first ones. Riak stops listing a bucket when
// its last key is reaped.
func (m *Importer) findSurplusBuckets(ctx context.Context, inRiak map[string]bool, opts client.ListOptions) (count int, notes []string, _ error) {
	const maxNotes = 20
	for name, err := range m.Client.Buckets(ctx, m.Type, opts) {
		if isUnknownType(err) {
			break
		}
		if err != nil {
			return count, notes, err
		}
		if inRiak[name] {
			continue
		}

		count++
		if count <= maxNotes {
			notes = append(notes, fmt.Sprintf("the bucket %q is only in Cartwheel, and is left unchanged", name))
		}
	}
	return count, notes, nil
}

// spoolKeys saves Riak's key lists, or the file of keys, in b.list. If Riak cannot finish a list, the spool keeps the keys
// that have arrived, and ImportResult.ListError says why.
func (b *bucketImport) spoolKeys(ctx context.Context) error {
	var listed int64
	add := func(key string) error {
		listed++
		b.updateResult(func(p *ImportResult) { p.Listed = max(p.Listed, listed) })
		b.Update(func(p *job.Progress) { p.Total = max(p.Total, listed) })
		return b.list.add(key)
	}
	if b.KeyFile != nil {
		b.note("only the keys in the file are copied and verified")
		return b.fileKeys.eachKey(add)
	}

	begin := func() {
		listed = 0
		b.list.startList(inPartialList)
	}
	for i := range b.listCount() {
		err := b.listWithRetries(ctx, b.to.bucket, begin, add)
		if err != nil && b.affectsOneBucket(ctx, err) {
			b.updateResult(func(p *ImportResult) { p.ListError = err })
			return nil
		}
		if err != nil {
			return err
		}
		b.list.relabelList(1 << i)
		b.completeLists++
	}
	return nil
}

// readKeyFile calls visit for each line that is not empty, after percent-decoding it.
func readKeyFile(file io.Reader, visit func(string) error) error {
	lines := bufio.NewScanner(file)
	isEmpty := true
	for n := 1; lines.Scan(); n++ {
		key, err := url.PathUnescape(lines.Text())
		if err != nil {
			return fmt.Errorf("read line %d of the file of keys: %w; write a percent sign as %%25", n, err)
		}
		if key == "" {
			continue
		}
		isEmpty = false
		if err := visit(key); err != nil {
			return err
		}
	}

	if err := lines.Err(); err != nil {
		return fmt.Errorf("read the file of keys: %w", err)
	}
	if isEmpty {
		return errors.New("the file of keys is empty")
	}
	return nil
}
