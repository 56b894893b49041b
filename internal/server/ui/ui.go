// Package ui serves the web console under /ui/. The console is in the directory page, and consists
// of plain HTML, CSS and JavaScript modules that are embedded in the binary without a build step.
// It gets its data from the public HTTP API, like any other client. It loads nothing from other
// hosts, and its Content-Security-Policy enforces that.
//
// [Serve] serves the console's files on a node. [Proxy] serves the console for "cartwheel dev
// --chaos", where it must keep working while the user kills and partitions nodes.
//
// To read the JavaScript, start with page/app.js, which has an overview of the modules.
package ui

import (
	"bytes"
	"cmp"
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

// contentSecurityPolicy restricts the console to resources of its own origin, and forbids
// interpreting strings as markup or script.
const contentSecurityPolicy = "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// contentTypes maps the extensions of the console's files to their types. Package mime is not used,
// because its results depend on the host's configuration.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
	".json": "application/json",
}

// Serve responds with the console's file that the request's path names below /ui/, and returns
// true. If there is no such file, it writes nothing and returns false.
func Serve(w http.ResponseWriter, r *http.Request) bool {
	name, ok := strings.CutPrefix(r.URL.Path, "/ui/")
	name = cmp.Or(name, "index.html")
	data, err := files.ReadFile("page/" + name)
	if !ok || err != nil {
		return false
	}
	sum := fnv.New64a()
	sum.Write(data) // never fails
	h := w.Header()
	h.Set("Content-Type", contentTypes[path.Ext(name)])
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache") // always revalidate, because an upgrade changes the files
	h.Set("ETag", fmt.Sprintf(`"%x"`, sum.Sum64()))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data))
	return true
}

// IsBrowserNavigation reports whether r comes from a user who opens the URL in a browser. For "/",
// such a user is redirected to the console, whereas programs get a list of resources.
func IsBrowserNavigation(r *http.Request) bool {
	if dest := r.Header.Get("Sec-Fetch-Dest"); dest != "" {
		return dest == "document"
	}
	// Browsers send Sec-Fetch-Dest only to secure origins. Otherwise, recognize a browser by its
	// request for XHTML, which API clients do not ask for.
	for _, accept := range r.Header.Values("Accept") {
		for part := range strings.SplitSeq(accept, ",") {
			if mediaType, _, err := mime.ParseMediaType(part); err == nil && mediaType == "application/xhtml+xml" {
				return true
			}
		}
	}
	return false
}
