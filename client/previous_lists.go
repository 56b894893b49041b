package client

import (
	"bytes"
	"cmp"
	"net/http"
	"regexp"
	"strings"
)

// This file makes the lists of the PreviousRelease, 0.14.0, look like those of this release. Such a
// node warns where a later node fails or reports gaps, and only its queries have the parameter partial.

var (
	gapWarning = regexp.MustCompile(`The members that could not be read are enough for a write quorum, so this request can miss writes and deletes ` +
		`that only they have; repeat it when "cartwheel status" shows a healthy cluster\.|` +
		`Some members are unreachable, so the results may not reflect writes that relied on fallback nodes\.`)
	partialWarning = regexp.MustCompile(`"partial" has no effect on a list of \w+\.`)
)

// listEnd has the fields with which a list, a count or a query says that it is incomplete.
type listEnd struct {
	Gaps    []Gap  `json:"gaps"`
	Warning string `json:"warning"` // a warning of the PreviousRelease that was too late for the header
}

// checkGaps returns the gaps that resp and a JSON object of its body report. Unless isPartial is
// set, a gap is a *ListError.
func (e *listEnd) checkGaps(resp *response, isPartial bool) ([]Gap, error) {
	warning := cmp.Or(e.Warning, gapWarning.FindString(resp.header.Get(headerWarning)))
	switch {
	case warning == "":
		return e.Gaps, nil
	case isPartial:
		return append([]Gap{{Partition: AnyPartition, Reason: warning}}, e.Gaps...), nil
	}
	return nil, &ListError{Endpoint: resp.endpoint, Message: warning, code: codeMayMissWrites}
}

// withoutListWarnings removes the sentences that checkGaps replaces, and the warning that the option Partial causes.
func withoutListWarnings(text string) string {
	if text == "" {
		return ""
	}
	return strings.TrimSpace(partialWarning.ReplaceAllString(gapWarning.ReplaceAllString(text, ""), ""))
}

// ignoresPartial reports whether the response to a list with the parameter partial comes from the PreviousRelease.
func (r *response) ignoresPartial() bool {
	return partialWarning.MatchString(r.header.Get(headerWarning))
}

// refusesPartialDrop reports whether the PreviousRelease has refused the parameter. All of its drops are partial.
func (r *response) refusesPartialDrop() bool {
	return r.status == http.StatusBadRequest && bytes.Contains(r.body, []byte(`unknown query parameter "partial"`))
}
