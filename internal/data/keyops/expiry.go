package keyops

import (
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/base/attempt"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// NeverExpires is the text for Op.Expires that asks for a value without an expiry time.
const NeverExpires = "never"

// computeExpiry returns when the value of a put expires, in Unix milliseconds, or 0 for never. If
// both the client's text and the bucket's ttl are set, the earlier time applies. The result is an absolute
// time, so that hinted handoff and repair cannot extend a value's life.
func (op *Op) computeExpiry(text string, ttl time.Duration) (int64, error) {
	if text == NeverExpires {
		text = ""
	}
	if text == "" && ttl == 0 {
		return 0, nil
	}
	now := op.now()
	expires := now.Add(ttl)
	if text != "" {
		requested, ok := parseExpires(text, now)
		if !ok {
			return 0, reject(InvalidOption, `X-Cartwheel-Expires ("expires" in a batch) must be a time like 2030-01-31T12:00:00Z, `+
				"after the start of 1970 and before the year 10000, "+
				"or a duration like +90s, +30m or +7d, from +1ms to +36500d (100 years), or the word never\n")
		}
		if ttl == 0 || requested.Before(expires) {
			expires = requested
		}
	}
	return expires.UnixMilli(), nil
}

// rejectPastExpiry returns an error if a write asks for an expiry time that has passed, because that write would delete the value.
func (op *Op) rejectPastExpiry() error {
	isAbsolute := op.Expires != "" && op.Expires != NeverExpires && op.Expires[0] != '+'
	if !isAbsolute || !op.Action.IsWrite() || op.MayHaveExpired {
		return nil
	}

	now := op.now()
	requested, isValid := parseExpires(op.Expires, now)
	if !isValid || requested.After(now) { // computeExpiry reports an invalid time.
		return nil
	}
	return reject(InvalidOption, "the expiry time has passed, because the cluster's clock shows "+now.UTC().Format(time.RFC3339)+
		", so this request has changed nothing; send a later time or a duration such as +90s, or use DELETE to remove the value\n")
}

// computeUpdateExpiry is like computeExpiry for an update, in which 0 keeps the value's expiry time.
func (op *Op) computeUpdateExpiry(text string, ttl time.Duration) (int64, error) {
	if text == NeverExpires && ttl == 0 {
		return crdt.Never, nil
	}
	return op.computeExpiry(text, ttl)
}

// parseExpires parses an RFC 3339 time, or a duration after now such as "+90s". It rejects "+0" and
// times up to the Unix epoch, because programs send these for "not set" and the value would expire
// at once.
func parseExpires(text string, now time.Time) (end time.Time, ok bool) {
	if duration, relative := strings.CutPrefix(text, "+"); relative {
		ttl, ok := props.ParseTTL(duration)
		return now.Add(ttl), ok && ttl > 0
	}
	// RFC 3339 allows lower-case letters, and a space instead of the T, as "date --rfc-3339" prints
	// it.
	end, err := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(text), " ", "T", 1))
	return end, err == nil && end.UnixMilli() > 0 && end.UTC().Year() <= 9999
}

// FormatExpiry formats an expiry in Unix milliseconds as an RFC 3339 time. It returns "" for 0,
// which means never.
func FormatExpiry(expiry int64) string {
	if expiry == 0 {
		return ""
	}
	return time.UnixMilli(expiry).UTC().Format(time.RFC3339Nano)
}

// expiryOfPut returns the expiry time that a put has stored, or 0. A retry keeps the
// expiry of the first attempt, so the function looks for the stored value in objects, which the
// precheck or the put has returned.
func expiryOfPut(put *quorum.PutRequest, objects ...vclock.Object) int64 {
	end := put.Expiry
	if attempt.Of(put.Attempt) == attempt.CertainRetry {
		end = 0 // The expiry is unknown unless one of the objects contains the value.
	}
	for _, o := range objects {
		for i := range o.Siblings {
			if s := &o.Siblings[i]; s.RequestID == put.RequestID && s.RequestID != (vclock.RequestID{}) {
				end = s.Expiry
			}
		}
	}
	return end
}

// expiryOfUpdate returns the expiry time that an update has set, or 0. A retry keeps the expiry of its first attempt,
// which is known only if the update has returned the object o.
func expiryOfUpdate(put *quorum.PutRequest, o vclock.Object) int64 {
	switch {
	case put.Expiry == crdt.Never:
		return 0
	case put.Expiry == 0 || attempt.Of(put.Attempt) == attempt.First || put.RequestID == vclock.RequestID{}:
		return put.Expiry
	case len(o.Siblings) == 1:
		return o.Siblings[0].Expiry
	}
	return 0
}

// noteExpiry adds the expiry time of a write to the receipt, unless it is 0.
func (op *Op) noteExpiry(expiry int64) {
	if expiry != 0 {
		op.Result.Notes += " expires=" + FormatExpiry(expiry)
	}
}

// hideExpired returns the view's object with its expired values turned into tombstones, and records
// them in v. It is the view's only reading of the clock, so that conditions, sibling merging and
// the response agree.
func (v *View) hideExpired(clock cluster.Clock) vclock.Object {
	if !v.Object.Expires() {
		return v.Object
	}
	now := clock.Now()
	o := v.Object.At(now)
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Deleted && !v.Object.Siblings[i].Deleted {
			v.expired++
			v.ExpiredAt = max(v.ExpiredAt, vclock.TimeOf(time.UnixMilli(min(s.Expiry, now.UnixMilli()))))
		}
	}
	return o
}

// expiredNote returns the receipt note with the number of expired values, or "" if there are none.
func (v *View) expiredNote() string {
	if v.expired == 0 {
		return ""
	}
	return " expired=" + strconv.Itoa(v.expired)
}

// lastExpiry returns the latest expiry time of the values, or 0 if one of them never expires.
func lastExpiry(values []vclock.Sibling) (last int64) {
	for i := range values {
		if values[i].Expiry == 0 {
			return 0
		}
		last = max(last, values[i].Expiry)
	}
	return last
}
