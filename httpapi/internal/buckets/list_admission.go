package buckets

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/server/web"
)

const (
	// maxLists limits the drops and the lists of any length on one node, because each of them may make the members scan
	// their data.
	maxLists = 8
	// maxShortLists limits the further lists, which must be short, and have small buffers. Beyond it, lists fail with 503.
	maxShortLists = 256

	// A list is short if its limit is at most shortListNames, or if its whole result is within both of these limits.
	shortListNames = MaxObjectsPerPage
	shortListBytes = 128 << 10

	// slotWait is how long a long list or a drop waits for one of the maxLists slots. Short lists also take free slots, and
	// would otherwise keep all long lists out.
	slotWait = time.Second
)

var errLongList = errors.New("the list is not short")

// admitList takes a slot for the list, and returns the semaphore from which the caller must receive afterwards. If the list
// runs as a short list, admitList records that in l.
func (g *Group) admitList(ctx context.Context, c *web.Context, l *listRequest) (chan struct{}, error) {
	if tryAcquire(g.lists) {
		return g.lists, nil
	}
	if !tryAcquire(g.shortLists) {
		return nil, tooManyListsError(maxLists + maxShortLists)
	}

	err := g.prepareShortList(ctx, c, l)
	if err == nil {
		return g.shortLists, nil
	}
	<-g.shortLists

	if !errors.Is(err, errLongList) {
		return nil, err
	}
	if !g.awaitSlot(ctx) {
		return nil, tooManyListsError(maxLists)
	}
	return g.lists, nil
}

func tooManyListsError(limit int) *web.Error {
	return web.TryLater(web.Overloaded, fmt.Sprintf("this node is already running its maximum of %d lists; try again later", limit))
}

func tryAcquire(semaphore chan struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	default:
		return false
	}
}

// awaitSlot reports whether it has taken a slot of g.lists within slotWait. The limit of connections bounds the waiters.
func (g *Group) awaitSlot(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, slotWait)
	defer cancel()

	select {
	case g.lists <- struct{}{}:
		return true
	case <-ctx.Done():
		return tryAcquire(g.lists)
	}
}

// prepareShortList makes l a short list, or returns errLongList. Without a low limit, only the result shows whether a list
// is short. That result is fetched before anything is sent, so that a long list can still get a 503.
func (g *Group) prepareShortList(ctx context.Context, c *web.Context, l *listRequest) error {
	q := l.query
	q.SmallPages = true
	if l.limit > 0 && l.limit <= shortListNames {
		l.query = q
		return nil
	}

	q.Limit = shortListNames + 1
	q.Sorted = true
	var all []string
	size := 0
	err := g.visibleNames(c, ctx, q, func(names []string) error {
		for _, name := range names {
			size += len(name)
			if len(all) == shortListNames || size > shortListBytes {
				return errLongList
			}
			all = append(all, strings.Clone(name)) // The clone lets the name's page be freed.
		}
		return nil
	})
	if err != nil {
		return err
	}

	l.query = q
	l.fetched = web.Optional[[]string]{Value: all, Set: true}
	return nil
}

// visitList passes the objects of an admitted list to visitObject, or else its names to visitNames, in batches.
func (g *Group) visitList(ctx context.Context, c *web.Context, p *page, visitNames func([]string) error, visitObject objects.RowVisitor) error {
	switch l := p.req; {
	case l.values:
		return g.visitObjects(ctx, c, p, visitObject)
	case l.fetched.Set:
		return visitNames(l.fetched.Value)
	default:
		return g.visibleNames(c, ctx, l.query, visitNames)
	}
}

// countNames returns the number of names in an admitted list.
func (g *Group) countNames(ctx context.Context, c *web.Context, l *listRequest) (int64, error) {
	if l.fetched.Set {
		return int64(len(l.fetched.Value)), nil
	}
	return g.visibleCount(c, ctx, l.query)
}

// bufferBytes returns how much of a list that is not streamed is buffered.
func (l *listRequest) bufferBytes() int {
	if l.query.SmallPages {
		return web.UncountedBytes
	}
	return listBufferBytes
}
