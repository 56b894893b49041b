package sim

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"

	"cartwheel/internal/data/index"
	"cartwheel/internal/data/index/terms"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// This file gives the simulated writes their terms, and builds queries. The simulation compares
// terms as integers, so that its expectations do not depend on the encoding of package terms.

// indexField is a field that the clients query. A write has the same terms in both fields.
type indexField string

const (
	headerField indexField = "tag_bin" // its terms are in index headers
	// declaredField has its terms in the JSON value. A query of a _num field fails unless the field is
	// declared, so every successful query must be complete.
	declaredField indexField = "n_num"

	termHeader = "x-riak-index-" + string(headerField)
)

// These limits include all terms.
const minTerm, maxTerm int64 = math.MinInt32, math.MaxInt32

// format returns the text of a term. The texts of headerField sort like the numbers.
func (f indexField) format(term int64) string {
	if f == headerField {
		return fmt.Sprintf("%010d", term-minTerm)
	}
	return strconv.FormatInt(term, 10)
}

// parse is the inverse of format.
func (f indexField) parse(text string) (int64, error) {
	term, err := strconv.ParseInt(text, 10, 64)
	if f == headerField {
		term += minTerm
	}
	return term, err
}

// termsOf returns the terms that a sibling has in the field.
func (f indexField) termsOf(s vclock.Sibling) (found []int64) {
	if f == declaredField {
		var value struct{ N []int64 }
		if s.Deleted || json.Unmarshal(s.Value, &value) != nil {
			return nil // The values of retryClient are not JSON.
		}
		return value.N
	}
	for _, p := range s.Meta {
		if term, err := f.parse(p.Value); p.Name == termHeader && err == nil {
			found = append(found, term)
		}
	}
	return found
}

// addTerms turns the value of a request into JSON with two terms, and also adds these terms as index
// headers. The first term is -1, 0 or 1, so that a write often keeps a term of the value that it
// replaces. The second term is almost always unique. addTerms returns the terms, or nil if the plan
// has no indexes.
func (p plan) addTerms(req *quorum.PutRequest) []int64 {
	if !p.indexes {
		return nil
	}
	id := req.RequestID
	added := []int64{int64(id[1]+id[5])%3 - 1, int64(int32(binary.LittleEndian.Uint32(id[1:]) * 0x9e3779b1))}
	req.ContentType, req.Value = "application/json", fmt.Appendf(nil, `{"n":[%d,%d],"by":%q}`, added[0], added[1], req.Value)
	for _, term := range slices.Compact(slices.Sorted(slices.Values(added))) {
		req.Meta = append(req.Meta, vclock.Pair{Name: termHeader, Value: headerField.format(term)})
	}
	return added
}

// newIndexQuery returns a query for all terms of a field.
func newIndexQuery(bucket string, field indexField) *rangeRead {
	return &rangeRead{kind: indexQuery, typ: ring.DefaultType, bucket: bucket, field: field, low: minTerm, high: maxTerm}
}

// query returns the request for the page.
func (p *rangeRead) query() index.Query {
	kind, _ := terms.KindOf(string(p.field))
	low, _ := terms.Parse(kind, p.field.format(p.low)) // The text is always valid.
	high, _ := terms.Parse(kind, p.field.format(p.high))
	return index.Query{Type: p.typ, Bucket: p.bucket, Field: string(p.field), Low: low, High: high, After: p.position,
		Limit: p.limit, Values: p.values}
}
