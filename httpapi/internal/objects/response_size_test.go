package objects

import (
	"net/http"
	"testing"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

func TestRangeWithAGzipETagNeedsNoMemory(t *testing.T) {
	const size = 2 * maxCopiedRange
	q := Request{c: &web.Context{V1: true}}
	q.Config = &keyops.Config{}
	v := &q.Result.View
	v.Visible = make([]vclock.Sibling, 1)
	v.Visible[0].Value = make([]byte, size)

	for tag, want := range map[string]int64{v.ETag(): size, gzipTag(v.ETag()): 0} {
		q.header = http.Header{"Range": {"bytes=1-"}, "If-Match": {tag}}
		if got := q.singleValueBytes(size); got != want {
			t.Errorf("If-Match: %s is charged %d bytes, want %d", tag, got, want)
		}
	}
}
