package buckets

import (
	"fmt"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
)

// SetPartial parses the parameter partial, and returns an error message or "". For a partial request, it creates gaps.
func SetPartial(gaps *coverage.Gaps, v web.Optional[string]) string {
	if !v.Set {
		return ""
	}

	var partial web.Optional[bool]
	problem := web.SetBool(&partial, "partial", v.Value)
	if partial.Value {
		*gaps = coverage.Gaps{}
	}
	return problem
}

// AppendGaps appends the member "gaps" with a leading comma to an unfinished JSON object, if there are any gaps.
func AppendGaps(b []byte, gaps coverage.Gaps) []byte {
	if len(gaps) == 0 {
		return b
	}

	b = append(b, `,"gaps":`...)
	separator := '['
	for _, p := range gaps.Partitions() {
		b = fmt.Appendf(b, `%c{"partition":%d,"reason":`, separator, p)
		b = AppendName(b, gaps[p].Reason(), false)
		b = append(b, '}')
		separator = ','
	}
	return append(b, ']')
}

// incompleteError has its own code if most owners can be read, because a partial result is then nearly complete.
func incompleteError(incomplete *scan.IncompleteError) *web.Error {
	e := web.TryLater(web.Unavailable, incomplete.Error()+"; add partial=true to accept that")
	if incomplete.Gaps.AreCovered() {
		return e.WithCode(web.MayMissWrites)
	}
	return e
}
