package objects

import (
	"fmt"
	"slices"
	"testing"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/quorum"
)

// zoneNeeds holds the fewest replies with which a request can succeed in a cluster of two zones with three owners each.
type zoneNeeds struct{ own, other, total int }

func (n zoneNeeds) covers(o zoneNeeds) bool {
	return n.own >= o.own && n.other >= o.other && n.total >= o.total
}

// needsOf counts as docs/reference/request-parameters.md describes.
func needsOf(perZone bool, levels ...quorum.Level) zoneNeeds {
	isEach, isAll := slices.Contains(levels, quorum.LevelEachQuorum), slices.Contains(levels, quorum.LevelAll)
	isLocal := !isEach && (slices.Contains(levels, quorum.LevelLocalQuorum) || perZone && !isAll)
	owners, replies := 6, 1
	if isLocal {
		owners = 3
	}
	for _, l := range levels {
		switch {
		case l == quorum.LevelAll:
			replies = owners
		case l < 0:
			replies = max(replies, owners/2+1)
		default:
			replies = max(replies, int(l))
		}
	}
	if isLocal {
		return zoneNeeds{replies, 0, replies}
	}
	inEach := max(replies-3, 0)
	if isEach {
		inEach = max(inEach, 2)
	}
	return zoneNeeds{inEach, inEach, replies}
}

// requestNeeds returns the needs of a get's read, or of the write of a put or delete, and whether they include each_quorum.
func requestNeeds(action keyops.Action, b props.Properties, query params) (needs zoneNeeds, isEach bool) {
	q := &Request{group: &Group{}, params: query}
	q.Action, q.Bucket = action, b
	q.applyParams()
	levels := []quorum.Level{q.Options.W, q.Options.DW, q.Options.PW}
	if action == keyops.Get {
		levels = []quorum.Level{q.Options.R, q.Options.PR}
	}
	return needsOf(b.PerZone, levels...), slices.Contains(levels, quorum.LevelEachQuorum)
}

// parseWithEachLevel parses the query with each consistency level. The entry "" has no level.
func parseWithEachLevel(t *testing.T, query string) map[string]params {
	byLevel := map[string]params{}
	for _, level := range []string{"", "eventual", "session", "quorum"} {
		text := query
		if level != "" {
			text = "consistency=" + level + "&" + query
		}

		parsed, problems := parseParams(text)
		if problems != nil {
			t.Fatalf("%s: %v", text, problems)
		}
		byLevel[level] = parsed
	}
	return byLevel
}

// allBuckets returns every combination of the quorum properties, for both ways of counting N.
func allBuckets() (buckets []props.Properties) {
	quorums := []props.Quorum{1, 2, props.Majority, props.All, props.LocalMajority, props.EachMajority}
	for i := range 2 * 6 * 6 * 6 * 7 {
		b := props.Properties{NVal: 6, PerZone: i%2 == 1, R: quorums[i/2%6], W: quorums[i/12%6], RW: quorums[i/72%6], DW: props.Majority, DWFollowsW: true}
		if dw := i / 432; dw < len(quorums) {
			b.DW, b.DWFollowsW = quorums[dw], false
		}
		buckets = append(buckets, b)
	}
	return buckets
}

func TestStrongerLevelIsNeverWeaker(t *testing.T) {
	queries := []string{"sloppy_quorum=false", "pr=1&pw=1"}
	for _, name := range []string{"r", "w", "dw", "rw"} {
		for _, value := range []string{"1", "quorum", "all", "local_quorum", "each_quorum"} {
			queries = append(queries, name+"="+value)
		}
	}
	majorityOfAZone := zoneNeeds{total: 2}
	buckets := allBuckets()
	for i, query := range queries {
		byLevel := parseWithEachLevel(t, query)
		for _, action := range []keyops.Action{keyops.Get, keyops.Put, keyops.Delete} {
			for _, b := range buckets {
				needs := func(level string) zoneNeeds {
					n, _ := requestNeeds(action, b, byLevel[level])
					return n
				}
				plain, isEach := requestNeeds(action, b, byLevel[""])
				eventual, strict := needs("eventual"), needs("quorum")
				var broken string
				switch {
				case needs("session") != plain:
					broken = "the level session keeps the quorums"
				case isEach && !strict.covers(zoneNeeds{2, 2, 4}):
					broken = "a majority keeps each_quorum"
				case i < 2 && (!strict.covers(eventual) || !strict.covers(majorityOfAZone)): // These queries set no r, w, dw or rw.
					broken = "quorum needs a majority"
				default:
					continue
				}
				t.Fatalf("the law %q is broken for the action %v with %s in the bucket %s: the request needs %v, as eventual %v, and as quorum %v",
					broken, action, query, fmt.Sprintf("{r %d, w %d, dw %d, rw %d, per zone %v}", b.R, b.W, b.DW, b.RW, b.PerZone), plain, eventual, strict)
			}
		}
	}
}
