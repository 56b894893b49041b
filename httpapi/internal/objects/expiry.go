package objects

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// expiry returns when the value of a put ends, in unix milliseconds; 0 is never. Of the header and the bucket's ttl the
// earlier one holds. The result is an instant, so that no hint or repair gives a value more time.
func expiry(h http.Header, ttl time.Duration) (int64, *web.Error) {
	text := web.HeaderValue(h, web.ExpiresHeader)
	if text == "" && ttl == 0 {
		return 0, nil
	}
	now := time.Now()
	end := now.Add(ttl)
	if text != "" {
		named, ok := parseExpires(text, now)
		if !ok {
			return 0, web.BadRequest(web.BadHeader, web.ExpiresHeader+` ("expires" in a batch) must be a time like 2030-01-31T12:00:00Z, `+
				"after the start of 1970 and before the year 10000, "+
				"or a duration like +90s, +30m or +7d, from +1ms to +36500d (100 years)")
		}
		if ttl == 0 || named.Before(end) {
			end = named
		}
	}
	// A time in the past is taken: the write may be a retry, or come from a file.
	return end.UnixMilli(), nil
}

// parseExpires refuses times up to 1970 and "+0": programs send them for "not set", and the value would vanish at once.
func parseExpires(text string, now time.Time) (end time.Time, ok bool) {
	if duration, relative := strings.CutPrefix(text, "+"); relative {
		ttl, ok := props.ParseTTL(duration)
		return now.Add(ttl), ok && ttl > 0
	}
	// RFC 3339 allows small letters, and a blank for the T, as "date --rfc-3339" writes it.
	end, err := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(text), " ", "T", 1))
	return end, err == nil && end.UnixMilli() > 0 && end.UTC().Year() <= 9999
}

// FormatExpiry returns an expiry as clients get it, "" for never.
func FormatExpiry(expiry int64) string {
	if expiry == 0 {
		return ""
	}
	return time.UnixMilli(expiry).UTC().Format(time.RFC3339Nano)
}

// expiresNote is what the receipt of a put says of its end. A retry keeps the end of its first try. The objects show that
// one, as far as they were read before the put or returned by it.
func expiresNote(put *quorum.PutRequest, objects ...vclock.Object) string {
	end := put.Expiry
	if put.Attempt > 1 {
		end = 0 // not known, unless an object shows it
	}
	for _, o := range objects {
		for i := range o.Siblings {
			if s := &o.Siblings[i]; s.RequestID == put.RequestID && s.RequestID != (vclock.RequestID{}) {
				end = s.Expiry
			}
		}
	}
	if end == 0 {
		return ""
	}
	return " expires=" + FormatExpiry(end)
}

// hideExpired returns the object of the view as it is now, and notes what has ended. It is the only look at the clock, so
// conditions, resolution and the answer agree.
func (v *view) hideExpired() vclock.Object {
	if !v.object.Expires() {
		return v.object
	}
	now := time.Now()
	o := v.object.At(now)
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Deleted && !v.object.Siblings[i].Deleted {
			v.expired++
			v.ended = max(v.ended, vclock.TimeOf(time.UnixMilli(min(s.Expiry, now.UnixMilli()))))
		}
	}
	return o
}

// expiredNote is what the receipt says of values that are hidden.
func (v *view) expiredNote() string {
	if v.expired == 0 {
		return ""
	}
	return " expired=" + strconv.Itoa(v.expired)
}

// lastExpiry returns when the last of these values ends, 0 if one of them never does.
func lastExpiry(values []vclock.Sibling) (last int64) {
	for i := range values {
		if values[i].Expiry == 0 {
			return 0
		}
		last = max(last, values[i].Expiry)
	}
	return last
}
