package web

import (
	"net/http"
	"strconv"
	"strings"
)

// HeaderValue returns all lines of a header joined by commas, or "" if the header is absent. name
// must be in canonical form.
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

// These constants rank how specifically an entry of an Accept header matches a value.
const (
	MatchNone = iota
	MatchWildcard
	MatchSubtype // type/*
	MatchExact
)

// bestQuality returns the q-value (0 to 1) of the most specific matching entry in a header such as
// Accept, and that entry's rank. fit returns the rank of one entry. An empty list accepts
// everything.
func bestQuality(list string, fit func(item string) int) (q float64, closest int) {
	if list == "" {
		return 1, MatchWildcard
	}
	for entry := range strings.SplitSeq(list, ",") {
		item, rest, _ := strings.Cut(entry, ";")
		f := fit(strings.TrimSpace(item))
		if f <= closest {
			continue
		}
		q, closest = parseQValue(rest), f
	}
	return q, closest
}

// parseQValue returns the q parameter of a list entry. It returns 1 if the parameter is missing,
// and 0 if it is malformed.
func parseQValue(parameters string) float64 {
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

// MediaQuality returns the q-value that an Accept header gives to a media type, and how
// specifically the header matches the type.
func MediaQuality(accept, media string) (q float64, closest int) {
	if accept == "*/*" { // This is by far the most common value.
		return 1, MatchWildcard
	}
	major, _, _ := strings.Cut(media, "/")
	return bestQuality(accept, func(item string) int {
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

// prefersJSON reports whether an Accept header asks for errors in JSON. Riak's clients and common HTTP libraries also list
// JSON and yet read errors as text, but they rank multipart/mixed or text/plain at least as high.
func prefersJSON(accept string) bool {
	json, _ := MediaQuality(accept, "application/json")
	text, _ := MediaQuality(accept, "text/plain")
	multipart, _ := MediaQuality(accept, "multipart/mixed")
	return json > max(text, multipart)
}

// TokenQuality returns the q-value that an Accept-Charset or Accept-Encoding header gives to a
// token.
func TokenQuality(list, token string) float64 {
	q, _ := CodingQuality(list, token)
	return q
}

// CodingQuality is like TokenQuality, but also returns how specifically the header matches the
// token.
func CodingQuality(list, token string) (q float64, closest int) {
	return bestQuality(list, func(item string) int {
		switch {
		case strings.EqualFold(item, token):
			return MatchExact
		case item == "*":
			return MatchWildcard
		}
		return MatchNone
	})
}

// ParseContentType normalizes a Content-Type header to "type/subtype" or "type/subtype; charset=x",
// dropping other parameters. ok is false if v is not a valid media type.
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

// MayHaveJSONBody reports whether a request's Content-Type is JSON, or the type that "curl -d" gives to any body.
// A web page must declare JSON, because a browser posts a form to another origin without a preflight request.
func MayHaveJSONBody(h http.Header) bool {
	media, _, _ := strings.Cut(HeaderValue(h, "Content-Type"), ";")
	media = strings.TrimSpace(media)
	if strings.EqualFold(media, "application/x-www-form-urlencoded") {
		return len(h["Origin"]) == 0 && len(h["Sec-Fetch-Site"]) == 0
	}
	return strings.EqualFold(media, "application/json")
}

// IsToken reports whether s is a token as defined by RFC 9110, which is non-empty and has no
// separators.
func IsToken(s string) bool {
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c >= 0x7f || strings.IndexByte(`()<>@,;:\"/[]?={}`, c) >= 0 {
			return false
		}
	}
	return s != ""
}
