package objects

import (
	"net/http"
	"strings"

	"cartwheel/internal/server/web"
)

// acceptsValue reports whether the Accept headers allow a value with this content type, which may
// include a charset, and this stored Content-Encoding, which may be "".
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
	if coding != "" && !strings.EqualFold(coding, "identity") { // Every client can read "identity".
		return web.TokenQuality(web.HeaderValue(h, "Accept-Encoding"), coding) > 0
	}
	return true
}

// minGzipBytes is the size of the smallest value worth compressing. For a smaller value,
// compression rarely saves a packet.
const minGzipBytes = 1 << 10

// gzipMode says whether a value is compressed for a response.
type gzipMode uint8

const (
	gzipNever  gzipMode = iota
	gzipIfIdle          // only if a gzip writer is free
	gzipAlways          // the client accepts no other encoding
)

// chooseGzipMode decides whether to compress a value that is stored without a Content-Encoding. The
// decision depends only on Accept-Encoding, the content type and the length, so the ETag is known
// without compressing. ok is false if the client accepts neither gzip nor identity.
func chooseGzipMode(h http.Header, contentType string, length int) (p gzipMode, ok bool) {
	list := web.HeaderValue(h, "Accept-Encoding")
	if list == "" {
		return gzipNever, true
	}
	plain, plainFit := web.CodingQuality(list, "identity")
	zipped, zippedFit := web.CodingQuality(list, "gzip")
	if plainFit != web.MatchNone && plain == 0 {
		return gzipAlways, zipped > 0
	}
	// A wildcard alone does not ask for gzip. If the client names both encodings, their q-values
	// decide.
	preferred := zippedFit == web.MatchExact && zipped > 0 && !(plainFit == web.MatchExact && plain > zipped)
	if preferred && length >= minGzipBytes && isCompressible(contentType) {
		return gzipIfIdle, true
	}
	return gzipNever, true
}

// isCompressible reports whether a content type denotes text, which compresses well.
func isCompressible(contentType string) bool {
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

// siblingFormat is the format of a response with siblings.
type siblingFormat uint8

const (
	asText      siblingFormat = iota // a list of vtags
	asMultipart                      // all values, as multipart/mixed
)

// negotiateSiblings chooses the format for siblings from an Accept header. The higher q-value wins.
// On a tie, multipart wins if it is named explicitly, because only clients that can parse it name
// it. If both formats match only through wildcards, the result is wildcard. ok is false if neither
// format is acceptable.
func negotiateSiblings(accept string, wildcard siblingFormat) (f siblingFormat, ok bool) {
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
