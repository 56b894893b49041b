// Package ui is the page under /ui/: plain HTML, CSS and modules of JavaScript, embedded in the program. It asks
// for nothing from elsewhere, and its policy allows a browser nothing else. What it shows it reads from the
// resources under /cluster and /buckets, as any program could.
//
// [Serve] answers for a node. [Front] answers for many: "cartwheel dev --chaos" serves the page through it, so that
// the page outlives each of the nodes that it breaks.
package ui

import (
	"bytes"
	"embed"
	"fmt"
	"hash/fnv"
	"mime"
	"net/http"
	"path"
	"strings"
	"time"
)

//go:embed page
var files embed.FS

// policy lets the page load what is of its own origin, and run no text as markup or script.
const policy = "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// types are those of the page's files. What the machine's own tables say does not matter.
var types = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
	".json": "application/json",
}

// Serve answers a GET or HEAD of a path below /ui/, and reports whether there is such a file.
func Serve(w http.ResponseWriter, r *http.Request) bool {
	name, ok := strings.CutPrefix(r.URL.Path, "/ui/")
	if name == "" {
		name = "index.html"
	}
	data, err := files.ReadFile("page/" + name)
	if !ok || err != nil {
		return false
	}
	sum := fnv.New64a()
	sum.Write(data) // never fails
	h := w.Header()
	h.Set("Content-Type", types[path.Ext(name)])
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache") // ask each time: another version of the program has another page
	h.Set("ETag", fmt.Sprintf(`"%x"`, sum.Sum64()))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data))
	return true
}

// Wanted reports whether a request of "/" comes from a person's browser. Programs get a list of resources there.
func Wanted(r *http.Request) bool {
	if dest := r.Header.Get("Sec-Fetch-Dest"); dest != "" {
		return dest == "document"
	}
	// Browsers send that header to safe origins only. No program asks for XHTML.
	for _, accept := range r.Header.Values("Accept") {
		for part := range strings.SplitSeq(accept, ",") {
			if kind, _, err := mime.ParseMediaType(part); err == nil && kind == "application/xhtml+xml" {
				return true
			}
		}
	}
	return false
}
