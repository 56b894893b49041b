package buckets

import (
	"strings"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// toleratedSkew is how far the timestamp of a concurrent write may be ahead of this node's time.
const toleratedSkew = time.Second

// keeps reports whether a value with this timestamp was written after the cutoff. It remembers a timestamp that lies
// in the future, because such a value may have been written before the cutoff, under a wrong clock.
func (d *drop) keeps(written vclock.Time) bool {
	if !written.Wall().After(d.before) {
		return false
	}

	if written.Wall().Sub(d.group.cfg.Clock.Now()) > toleratedSkew {
		d.keptFutureKeys.Store(true)
	}
	return true
}

// shortfall returns the reasons why a drop that has run to its end is incomplete, or "" if it is complete.
func (d *drop) shortfall() string {
	var sentences []string
	if d.mayMissWrites.Load() {
		sentences = append(sentences, "The members that could not be read are enough for a write quorum, so keys that only they have may remain; "+
			`repeat the drop when "cartwheel status" shows a healthy cluster.`)
	}
	if d.keptFutureKeys.Load() {
		sentences = append(sentences, "Some keys were kept because their timestamps lie in the future, so a clock is or was wrong; "+
			"see docs/operate/restarts.md#wrong-clocks.")
	}
	if d.freeErr != nil {
		sentences = append(sentences, "Some expired values may still take disk space ("+web.OneLine(d.freeErr)+"); repeat the drop to free them.")
	}
	return strings.Join(sentences, " ")
}
