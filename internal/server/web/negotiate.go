package web

import (
	"net/http"
	"strconv"
	"strings"
)

// HeaderValue returns all lines of a header as one list; "" without it. name is canonical.
func HeaderValue(h http.Header, name string) string {
	switch v := h[name]; len(v) {
	case 0:
		return ""
	case 1:
		return v[0]
	default:
		return strings.Join(v, ", ")
	}
}

// How closely an item of an Accept list fits.
const (
	MatchNone = iota
	MatchWildcard
	MatchSubtype // type/*
	MatchExact
)

// quality returns the weight, 0 to 1, that a list such as Accept gives to a value, and how
// closely its best item fits. fit(item) says the latter. An empty list takes anything;
// malformed weights count as 0.
func quality(list string, fit func(item string) int) (q float64, closest int) {
	if list == "" {
		return 1, MatchWildcard
	}
	for entry := range strings.SplitSeq(list, ",") {
		item, rest, _ := strings.Cut(entry, ";")
		f := fit(strings.TrimSpace(item))
		if f <= closest {
			continue
		}
		q, closest = weight(rest), f
	}
	return q, closest
}

// weight returns the q parameter of a list entry, 1 without one.
func weight(parameters string) float64 {
	for p := range strings.SplitSeq(parameters, ";") {
		name, value, _ := strings.Cut(p, "=")
		if !strings.EqualFold(strings.TrimSpace(name), "q") {
			continue
		}
		q, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
		if err != nil || !(q >= 0 && q <= 1) {
			return 0
		}
		return q
	}
	return 1
}

// MediaQuality is quality of a media type in an Accept header.
func MediaQuality(accept, media string) (q float64, closest int) {
	if accept == "*/*" { // by far the most frequent
		return 1, MatchWildcard
	}
	major, _, _ := strings.Cut(media, "/")
	return quality(accept, func(item string) int {
		switch a, b, _ := strings.Cut(item, "/"); {
		case strings.EqualFold(item, media):
			return MatchExact
		case b == "*" && strings.EqualFold(a, major):
			return MatchSubtype
		case item == "*/*":
			return MatchWildcard
		}
		return MatchNone
	})
}

// TokenQuality is quality of a charset or content coding.
func TokenQuality(list, token string) float64 {
	q, _ := CodingQuality(list, token)
	return q
}

// CodingQuality is tokenQuality with how closely the list names the token.
func CodingQuality(list, token string) (q float64, closest int) {
	return quality(list, func(item string) int {
		switch {
		case strings.EqualFold(item, token):
			return MatchExact
		case item == "*":
			return MatchWildcard
		}
		return MatchNone
	})
}

// ParseContentType brings a Content-Type into the form that is stored, "type/subtype" or
// "type/subtype; charset=x". Other parameters are dropped.
func ParseContentType(v string) (stored string, ok bool) {
	media, rest, more := strings.Cut(v, ";")
	media = strings.TrimSpace(media)
	major, minor, _ := strings.Cut(media, "/")
	if !IsToken(major) || !IsToken(minor) {
		return "", false
	}
	for more {
		var p string
		p, rest, more = strings.Cut(rest, ";")
		name, charset, _ := strings.Cut(strings.TrimSpace(p), "=")
		charset = strings.Trim(charset, "\"")
		if strings.EqualFold(name, "charset") && IsToken(charset) {
			return media + "; charset=" + charset, true
		}
	}
	return media, true
}

// IsToken reports whether s is a token of RFC 9110: not empty, no separators.
func IsToken(s string) bool {
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c >= 0x7f || strings.IndexByte(`()<>@,;:\"/[]?={}`, c) >= 0 {
			return false
		}
	}
	return s != ""
}
