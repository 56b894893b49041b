package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// openConsole starts a cluster of three nodes and opens the web console of the first node.
func openConsole(t *testing.T) (*page, *e2e.Node) {
	t.Helper()
	b := browser.Open(t)
	node := lab.StartCluster(t, 3)[0]
	p := &page{Browser: b, t: t, base: "http://" + node.HTTP}
	b.View(1280, 800, "light")
	b.Go(p.base+"/ui/", "header nav")
	return p, node
}

// cell returns the selector of a table cell.
func cell(name, column string) string { return fmt.Sprintf("%s [data-name='%s']", row(name), column) }

// TestPageData browses from the buckets to a key, and uses the TTL and DW fields of both forms.
func TestPageData(t *testing.T) {
	t.Parallel()
	p, node := openConsole(t)
	p.press("Data")
	p.says("There are no buckets yet.")
	p.writeExamples(node.HTTP)
	p.press("Refresh")
	p.shows(row("carts"), "3 / quorum / quorum", "Kept as siblings")
	p.shows(row("sessions"), "Last write wins", "30m")
	p.press("Count")
	p.shows(cell("carts", "Keys"), "30")
	p.inspect("buckets")

	p.press("carts")
	p.checkKeyTable()
	p.press("Next")
	p.shows(".pager", "Keys 26 to 30")
	p.shows(row("%FF"), "not UTF-8", "raw key")
	p.enter(".toolbar input", "user-1")
	p.press("Filter")
	p.shows(".pager", "Keys 1 to 10")

	p.press("user-10")
	p.says("This key has one value.")
	p.enter(".editor [name=ttl]", "2h")
	p.enter(".editor [name=w]", "1")
	p.enter(".editor [name=dw]", "3")
	p.press("Write")
	p.shows(".editor .done", "Acknowledged by 3 of 3 replicas")
	p.expectExpiry(node.HTTP, "/buckets/carts/keys/user-10", 2*time.Hour)
	p.inspect("key")

	p.press("carts")
	p.shows(cell("user-10", "Expires"), "in 2 h")
	p.changeProperties(node)
	p.checkSingleReplica(node.HTTP)
	p.quiet(notRead)
}

// writeExamples fills the bucket "carts" with 30 keys of all kinds, and creates two more buckets.
func (p *page) writeExamples(address string) {
	const keys, contentType = "/buckets/carts/keys/", "Content-Type"
	p.put(address, keys+"anna?w=all", "milk")
	p.put(address, keys+"anna?w=all", "eggs and bread")
	p.put(address, keys+"banner.png", "\x89PNG\r\n\x1a\n\x00\x00", contentType, "image/png")
	p.put(address, keys+"catalogue", strings.Repeat("x", 200<<10))
	p.put(address, keys+"coupon", "10% off until tonight", "X-Cartwheel-Expires", "+6h")
	p.put(address, keys+"markup", "<img src=x onerror=alert(1)>", contentType, "text/html")
	p.put(address, keys+"notes", "a"+strings.Repeat("é", 1000)) // the preview ends in the middle of a character
	p.put(address, keys+"a%2Fb%20%26%2B", "escaped key")
	p.put(address, keys+"%FF", "raw key")
	for i := range 22 {
		p.put(address, fmt.Sprintf("%suser-%02d", keys, i), fmt.Sprintf(`{"items": ["tea", "rice"], "total": %d}`, 7*i+5), contentType, "application/json")
	}
	p.put(address, "/buckets/sessions/props", `{"props": {"allow_mult": false, "ttl": "30m"}}`, contentType, "application/json")
	p.put(address, "/buckets/sessions/keys/s1", "anna")
	p.put(address, "/buckets/users/keys/anna", "Anna")
}

func (p *page) checkKeyTable() {
	p.t.Helper()
	p.shows(cell("anna", "Siblings"), "2")
	p.shows(row("anna"), "18 B", "Never", "eggs and bread")
	p.shows(row("banner.png"), "10 B", "Binary (image/png): 89 50 4e 47")
	p.shows(row("catalogue"), "200 KiB", "Too large to preview")
	p.shows(cell("coupon", "Expires"), "in 6 h")
	p.shows(cell("markup", "Preview"), "<img src=x onerror=alert(1)>")
	p.shows(cell("notes", "Preview"), "ééé…")
	p.shows(row("a%2Fb%20%26%2B"), "a/b &+", "escaped key")
	p.shows(".pager", "Keys 1 to 25")
	p.Until("all previews, as text", `!document.querySelector(".keys").textContent.includes("Loading") && !document.querySelector(".keys img")`, e2e.ShortTimeout)
	p.inspect("keys")
}

// changeProperties sets and unsets dw, and sets the TTL, of the bucket "carts".
func (p *page) changeProperties(node *e2e.Node) {
	p.t.Helper()
	awaitProperty := func(name string, want any) {
		p.t.Helper()
		e2e.Eventually(p.t, e2e.ShortTimeout, "the property is changed", func() error {
			var bucket struct{ Props map[string]any }
			if node.GetJSON(p.t, "/buckets/carts/props", &bucket); bucket.Props[name] != want {
				return fmt.Errorf("%s is %v, want %v", name, bucket.Props[name], want)
			}
			return nil
		})
	}
	p.enter(".settings [data-key=dw]", "all")
	awaitProperty("dw", "all")
	p.enter(".settings [data-key=dw]", "follows w")
	awaitProperty("dw_follows_w", true)
	p.enter(".settings [data-key=ttl]", "7d")
	awaitProperty("ttl", "7d")
	p.Until("the new TTL", `document.querySelector(".settings [data-key=ttl]").getAttribute("value") === "7d"`, e2e.ShortTimeout)
	p.enter(".settings [data-key=ttl]", "soon")
	p.shows(".props .error", "The TTL was not changed.")
}

// checkSingleReplica opens a key whose bucket has fewer replicas than the default R and W, and resolves siblings on read.
func (p *page) checkSingleReplica(address string) {
	p.t.Helper()
	p.put(address, "/types/single/props", `{"props": {"n_val": 1, "resolve": "max"}}`, "Content-Type", "application/json")
	for _, number := range []string{"7", "3"} {
		p.put(address, "/types/single/buckets/scores/keys/top", number, "Content-Type", "application/json")
	}
	p.press("Buckets")
	p.Until("the new type", `document.querySelector("option[value=single]")`, e2e.ShortTimeout)
	p.enter(".listing select", "single")
	p.press("scores")
	p.press("top")
	p.says("merged with the rule “max”")
	p.shows(".replicas", "Read with R = 1")
	p.Until("no notice of a change", `!document.querySelector(".notice")`, e2e.ShortTimeout)
}

func (p *page) expectExpiry(address, path string, ttl time.Duration) {
	p.t.Helper()
	expires, err := time.Parse(time.RFC3339, p.send(http.MethodGet, address, path, "").Get("X-Cartwheel-Expires"))
	if left := time.Until(expires); err != nil || left > ttl || left < ttl-5*time.Minute {
		p.t.Errorf("%s expires at %v (%v), want in %v", path, expires, err, ttl)
	}
}
