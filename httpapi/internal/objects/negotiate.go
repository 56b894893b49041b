package objects

import (
	"net/http"
	"strings"

	"cartwheel/internal/server/web"
)

// acceptsValue reports whether the request takes a value of this content type (with charset)
// and coding ("" for none).
func acceptsValue(h http.Header, contentType, coding string) bool {
	media, rest, _ := strings.Cut(contentType, ";")
	if accept := web.HeaderValue(h, "Accept"); accept != "" {
		if q, _ := web.MediaQuality(accept, media); q == 0 {
			return false
		}
	}
	if list := web.HeaderValue(h, "Accept-Charset"); list != "" {
		_, charset, has := strings.Cut(rest, "charset=")
		if has && web.TokenQuality(list, charset) == 0 {
			return false
		}
	}
	if coding != "" && !strings.EqualFold(coding, "identity") { // identity: no coding, which all can read
		return web.TokenQuality(web.HeaderValue(h, "Accept-Encoding"), coding) > 0
	}
	return true
}

// minGzipBytes is the length from which a value is worth to be compressed: below it hardly a
// packet is saved.
const minGzipBytes = 1 << 10

// packing is whether a value is sent compressed.
type packing uint8

const (
	unpacked packing = iota
	packed           // if there is time for it
	mustPack         // the client takes it in no other form
)

// choosePacking says how a value without a coding of its own is sent, by an Accept-Encoding
// header. That depends on nothing but the header, the content type and the length, so that
// the entity tag can be told without compressing. ok is false if the client takes neither form.
func choosePacking(h http.Header, contentType string, length int) (p packing, ok bool) {
	list := web.HeaderValue(h, "Accept-Encoding")
	if list == "" {
		return unpacked, true
	}
	plain, plainFit := web.CodingQuality(list, "identity")
	zipped, zippedFit := web.CodingQuality(list, "gzip")
	if plainFit != web.MatchNone && plain == 0 {
		return mustPack, zipped > 0
	}
	// A mere wildcard is no wish, and who names both says which one is better.
	wished := zippedFit == web.MatchExact && zipped > 0 && !(plainFit == web.MatchExact && plain > zipped)
	if wished && length >= minGzipBytes && compressible(contentType) {
		return packed, true
	}
	return unpacked, true
}

// compressible reports whether values of a content type are text, by its name.
func compressible(contentType string) bool {
	media, _, _ := strings.Cut(contentType, ";")
	major, minor, _ := strings.Cut(strings.ToLower(strings.TrimSpace(media)), "/")
	switch {
	case major == "text", strings.HasSuffix(minor, "+json"), strings.HasSuffix(minor, "+xml"):
		return true
	case major != "application":
		return false
	}
	switch minor {
	case "json", "xml", "javascript", "x-ndjson", "yaml", "toml", "sql", "x-www-form-urlencoded":
		return true
	}
	return false
}

// form is how siblings are shown.
type form uint8

const (
	asText      form = iota // a list of vtags
	asMultipart             // all values
)

// siblingForm chooses the form of siblings by an Accept header. What is named with a higher
// weight wins; of equal ones multipart if it is named itself, as only clients that can read
// it do so; a mere wildcard gets the form given. ok is false if neither is acceptable.
func siblingForm(accept string, wildcard form) (f form, ok bool) {
	if accept == "" {
		return asText, true
	}
	text, textFit := web.MediaQuality(accept, "text/plain")
	multi, multiFit := web.MediaQuality(accept, "multipart/mixed")
	switch {
	case text == 0 && multi == 0:
		return asText, false
	case multi > text, multi == text && multiFit == web.MatchExact:
		return asMultipart, true
	case text > multi, textFit > multiFit:
		return asText, true
	}
	return wildcard, true
}
