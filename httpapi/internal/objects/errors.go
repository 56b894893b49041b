package objects

import (
	"cmp"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// responseOfCode has the status of each error of package keyops, and its reason for the metrics.
var responseOfCode = map[keyops.Code]web.Error{
	keyops.InvalidOption:   {Status: http.StatusBadRequest, Reason: web.BadHeader},
	keyops.InvalidValue:    {Status: http.StatusBadRequest, Reason: web.BadBody},
	keyops.NoDataType:      {Status: http.StatusForbidden, Reason: web.WrongDataType},
	keyops.WrongDataType:   {Status: http.StatusConflict, Reason: web.WrongDataType},
	keyops.LossyCounter:    {Status: http.StatusConflict, Reason: web.WrongDataType, Code: "lossy_counter"},
	keyops.ContextRequired: {Status: http.StatusPreconditionRequired, Reason: web.ContextRequired},
	keyops.ConditionFailed: {Status: http.StatusPreconditionFailed},
	keyops.Conflict:        {Status: http.StatusConflict, Code: "precondition_failed"},
	keyops.RequestIDReused: {Status: http.StatusUnprocessableEntity, Reason: web.BadHeader},
	keyops.Unavailable:     {Status: http.StatusServiceUnavailable, Reason: web.Unavailable, Retry: true},
	keyops.Overloaded:      {Status: http.StatusServiceUnavailable, Reason: web.Overloaded, Retry: true},
	keyops.NotReady:        {Status: http.StatusServiceUnavailable, Reason: web.Unavailable, Retry: true, Code: "not_ready"},

	keyops.UnsupportedEncoding: {Status: http.StatusUnsupportedMediaType, Reason: web.BadHeader},
}

// labelOfAction has the label of each action in the metrics and the log.
var labelOfAction = [...]*web.Op{keyops.Get: web.OpGet, keyops.GetTyped: web.OpGet, keyops.Put: web.OpPut,
	keyops.Delete: web.OpDelete, keyops.Update: web.OpUpdate}

// explain converts an error of the operation into a response error, and nil into nil. If the error carries a receipt, that
// becomes the receipt of the result.
func (q *Request) explain(err error) (e *web.Error) {
	switch err := err.(type) {
	case nil:
		return nil
	case *web.Error:
		return err
	case *keyops.Error:
		e = new(responseOfCode[err.Code])
		e.Textf("%s%s", web.Wording{V1: err.Text, Riak: cmp.Or(err.RiakText, err.Text)}, web.FormatCauses(summarizeCauses(err.Causes)))
		if err.Code == keyops.Conflict && q.Result.Outcome == keyops.OutcomeUnknown {
			e.Code = "outcome_unknown"
		}
		return e
	}
	result := &q.Result
	if result.Stored { // Unlike an update, a put cannot respond with 204, because after returnbody=true that means an empty value.
		e, _ = web.ClassifyError(err)
		return e.Textf("%s%s", e, writeWasStored)
	}
	if result.Submitted {
		err = q.withWriteHint(err)
	}
	written := result.Submitted && q.Options.Timeout > 0
	e, result.Receipt = q.group.router.CoordinatorError(labelOfAction[q.Action], err, result.Receipt, written)
	missed, _ := errors.AsType[*quorum.UnsatisfiedError](err)
	if q.hasMissedRemovalRead(missed) {
		e.Textf("%s%s", e, web.Wording{V1: removalHint})
	}
	if q.letsUpdateContinue(missed) {
		e.Textf("%s%s", e, web.Wording{V1: updateHint})
	}
	mayBeStored := missed != nil && missed.Written || written && errors.Is(err, quorum.ErrTimeout)
	if mayBeStored && q.Action == keyops.Update && q.RequestID == (vclock.RequestID{}) {
		e.Textf("%s%s", e, web.Wording{V1: "A retry may count twice; to prevent that, send the same Idempotency-Key from the first attempt on.\n"})
	}
	return e
}

// causePrefix matches what precedes the reason in a cause: the members that have passed the cause on, and a package name.
// The group captures the last member, which is the one that has failed. Causes arrive from other nodes as text.
var causePrefix = regexp.MustCompile(`^(?:member (\S+): )*(?:(?:cas|replica|transport): )*`)

// summarizeCauses shortens the causes of a failed linearizable request, which several owners may have tried to run. The
// result has each reason once, with the members that it applies to. Each member appears only with its latest reason.
func summarizeCauses(causes []error) []error {
	var general, members []string
	latest := map[string]string{}
	for _, cause := range causes {
		text := web.OneLine(cause)
		prefix := causePrefix.FindStringSubmatch(text)
		member, reason := prefix[1], text[len(prefix[0]):]
		if member == "" {
			general = appendDistinct(general, reason)
		} else {
			members = appendDistinct(members, member)
			latest[member] = reason
		}
	}
	reasons, membersOf := general, map[string][]string{}
	for _, member := range members {
		if reason := latest[member]; !slices.Contains(general, reason) {
			reasons = appendDistinct(reasons, reason)
			membersOf[reason] = append(membersOf[reason], member)
		}
	}
	summary := make([]error, len(reasons))
	for i, reason := range reasons {
		if names := membersOf[reason]; len(names) == 1 {
			reason = "member " + names[0] + ": " + reason
		} else if len(names) > 1 {
			reason = "members " + strings.Join(names, ", ") + ": " + reason
		}
		summary[i] = errors.New(reason)
	}
	return summary
}

func appendDistinct(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
