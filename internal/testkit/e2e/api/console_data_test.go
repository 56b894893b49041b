//go:build browser

package api

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// openConsole starts a cluster of three nodes and opens the web console of the first node.
func openConsole(t *testing.T) (*console, *e2e.Node) {
	t.Helper()
	b := browser.Open(t)
	node := lab.StartCluster(t, 3)[0]
	p := &console{Browser: b, t: t, baseURL: "http://" + node.HTTP}
	b.SetViewport(1280, 800, "light")
	b.Navigate(p.baseURL+"/ui/", "header nav")
	return p, node
}

// cellSelector returns the CSS selector of a table cell.
func cellSelector(name, column string) string {
	return fmt.Sprintf("%s [data-name='%s']", rowSelector(name), column)
}

// TestConsoleDataBrowser browses from the buckets to a key, and uses the TTL and DW fields of both forms.
func TestConsoleDataBrowser(t *testing.T) {
	t.Parallel()
	p, node := openConsole(t)
	p.click("Data")
	p.awaitText("There are no buckets yet.")
	p.writeExamples(node.HTTP)
	p.click("Refresh")
	p.awaitTextIn(rowSelector("carts"), "3 / quorum / quorum", "Kept as siblings")
	p.awaitTextIn(rowSelector("sessions"), "Last write wins", "30m")
	p.click("Count")
	p.awaitTextIn(cellSelector("carts", "Keys"), "30")
	p.checkAppearance("buckets")

	p.click("carts")
	p.addIndex("items_bin", "/items")
	p.awaitTextIn(".declared", "items_bin", "Ready")
	p.checkKeyTable()
	p.click("Next")
	p.awaitTextIn(".pager", "Keys 26 to 30")
	p.awaitTextIn(rowSelector("%FF"), "not UTF-8", "raw key")
	p.setField(".toolbar input", "user-1")
	p.click("Filter")
	p.awaitTextIn(".pager", "Keys 1 to 10")

	p.click("user-10")
	p.awaitText("This key has one value.")
	p.setField(".editor [name=ttl]", "2h")
	p.setField(".editor [name=w]", "1")
	p.setField(".editor [name=dw]", "3")
	p.click("Write")
	p.confirm()
	p.awaitTextIn(".editor .done", "Acknowledged by 3 of 3 replicas")
	p.expectExpiry(node.HTTP, "/buckets/carts/keys/user-10", 2*time.Hour)
	p.checkAppearance("key")

	p.click("carts")
	p.awaitTextIn(cellSelector("user-10", "Expires"), "in 2 h")
	p.changeProperties(node)
	p.checkSingleReplica(node.HTTP)
	p.checkMergedHeaders(node.HTTP)
	p.expectNoBrowserErrors(failedRequestMessage)
}

// writeExamples fills the bucket "carts" with 30 keys of all kinds, and creates two more buckets.
func (p *console) writeExamples(address string) {
	const keys, contentType = "/buckets/carts/keys/", "Content-Type"
	p.mustPut(address, keys+"anna?w=all", "milk")
	p.mustPut(address, keys+"anna?w=all", "eggs and bread")
	p.mustPut(address, keys+"banner.png", "\x89PNG\r\n\x1a\n\x00\x00", contentType, "image/png")
	p.mustPut(address, keys+"catalogue", strings.Repeat("x", 200<<10))
	p.mustPut(address, keys+"coupon", "10% off until tonight", "X-Cartwheel-Expires", "+6h")
	p.mustPut(address, keys+"markup", "<img src=x onerror=alert(1)>", contentType, "text/html")
	p.mustPut(address, keys+"notes", "a"+strings.Repeat("é", 1000)) // The preview ends in the middle of a character.
	p.mustPut(address, keys+"a%2Fb%20%26%2B", "escaped key")
	p.mustPut(address, keys+"%FF", "raw key")
	for i := range 22 {
		p.mustPut(address, fmt.Sprintf("%suser-%02d", keys, i), fmt.Sprintf(`{"items": ["tea", "rice"], "total": %d}`, 7*i+5), contentType, "application/json")
	}
	p.mustPut(address, "/buckets/sessions/props", `{"props": {"allow_mult": false, "ttl": "30m"}}`, contentType, "application/json")
	p.mustPut(address, "/buckets/sessions/keys/s1", "anna")
	p.mustPut(address, "/buckets/users/keys/anna", "Anna")
}

func (p *console) checkKeyTable() {
	p.t.Helper()
	p.awaitTextIn(cellSelector("anna", "Siblings"), "2")
	p.awaitTextIn(rowSelector("anna"), "18 B", "Never", "eggs and bread")
	p.awaitTextIn(rowSelector("banner.png"), "10 B", "Binary (image/png): 89 50 4e 47")
	p.awaitTextIn(rowSelector("catalogue"), "200 KiB", "Too large to preview")
	p.awaitTextIn(cellSelector("coupon", "Expires"), "in 6 h")
	p.awaitTextIn(cellSelector("markup", "Preview"), "<img src=x onerror=alert(1)>")
	p.awaitTextIn(cellSelector("notes", "Preview"), "ééé…")
	p.awaitTextIn(rowSelector("a%2Fb%20%26%2B"), "a/b &+", "escaped key")
	p.awaitTextIn(".pager", "Keys 1 to 25")
	p.WaitUntil("all previews, as text", `!document.querySelector(".keys").textContent.includes("Loading") && !document.querySelector(".keys img")`, e2e.ShortTimeout)
	p.checkAppearance("keys")
}

// changeProperties sets and resets properties of the bucket "carts". A reset keeps the indexes and the feed by default.
func (p *console) changeProperties(node *e2e.Node) {
	p.t.Helper()
	awaitProperty := func(name string, want any) {
		p.t.Helper()
		e2e.Eventually(p.t, e2e.ShortTimeout, "the property is changed", func() error {
			var bucket struct{ Props map[string]any }
			if node.GetJSON(p.t, "/buckets/carts/props", &bucket); !reflect.DeepEqual(bucket.Props[name], want) {
				return fmt.Errorf("%s is %v, want %v", name, bucket.Props[name], want)
			}
			return nil
		})
	}
	p.setField(".settings [data-key=dw]", "all")
	p.confirm()
	awaitProperty("dw", "all")
	p.setField(".settings [data-key=dw]", "follows w")
	p.confirm()
	awaitProperty("dw_follows_w", true)
	p.setField(".settings [data-key=ttl]", "7d")
	p.confirm()
	awaitProperty("ttl", "7d")
	p.WaitUntil("the new TTL", `document.querySelector(".settings [data-key=ttl]").getAttribute("value") === "7d"`, e2e.ShortTimeout)
	p.setField(".settings [data-key=ttl]", "soon")
	p.confirm()
	p.awaitTextIn(".props .error", "400 invalid_properties")

	p.mustPut(node.HTTP, "/buckets/carts/props", `{"props": {"allow_mult": false, "dw": "quorum", "changes": "1h",
	  "indexes": {"items_bin": "/items", "total_int": "/total"}}}`,
		"Content-Type", "application/json")
	p.click("Reset to defaults…")
	p.awaitTextIn("dialog", "ttl changes from “7d” to “0”", "total_int", "1h")
	p.checkAppearance("reset")
	p.confirm()
	awaitProperty("allow_mult", true)
	awaitProperty("dw_follows_w", true)
	awaitProperty("ttl", 0.0)
	awaitProperty("changes", "1h")
	awaitProperty("indexes", map[string]any{"items_bin": "/items", "total_int": "/total"})

	p.click("Reset to defaults…")
	p.WaitUntil("the option", `document.querySelector("dialog input").click() || true`, e2e.ShortTimeout)
	p.confirm()
	awaitProperty("changes", nil)
	awaitProperty("indexes", nil)
}

// checkSingleReplica opens a key whose bucket has fewer replicas than the default R and W, and resolves siblings on read.
func (p *console) checkSingleReplica(address string) {
	p.t.Helper()
	p.mustPut(address, "/types/single/props", `{"props": {"n_val": 1, "resolve": "max"}}`, "Content-Type", "application/json")
	for _, number := range []string{"7", "3"} {
		p.mustPut(address, "/types/single/buckets/scores/keys/top", number, "Content-Type", "application/json")
	}
	p.click("Buckets")
	p.WaitUntil("the new type", `document.querySelector("option[value=single]")`, e2e.ShortTimeout)
	p.awaitTextIn(rowSelector("scores"), "single", "Resolved on read (max)")
	p.Screenshot("all-types")
	p.setField(".listing select", "single")
	p.awaitTextIn(".props", "bucket type single", "n_val")
	p.Screenshot("type")
	p.click("scores")
	p.click("top")
	p.awaitText("merged with the rule “max”")
	p.awaitTextIn(".editor", "No merge is suggested")
	p.WaitUntil("a disabled button", `document.querySelector(".editor .main").disabled`, e2e.ShortTimeout)
	p.Screenshot("conflict")
	p.awaitTextIn(".replicas", "Read with R = 1", "merge A and B into one value")
	p.WaitUntil("no notice of a change", `!document.querySelector(".notice")`, e2e.ShortTimeout)
}

func (p *console) expectExpiry(address, path string, ttl time.Duration) {
	p.t.Helper()
	expires, err := time.Parse(time.RFC3339, p.mustSend(http.MethodGet, address, path, "").Get("X-Cartwheel-Expires"))
	if left := time.Until(expires); err != nil || left > ttl || left < ttl-5*time.Minute {
		p.t.Errorf("%s expires at %v (%v), want in %v", path, expires, err, ttl)
	}
}

// checkMergedHeaders checks that a merge keeps the index terms and the links of all siblings.
func (p *console) checkMergedHeaders(address string) {
	const path = "/buckets/lists/keys/k"
	items := []string{"milk", "eggs"}
	for _, item := range items {
		p.mustPut(address, path, item, "X-Riak-Index-item_bin", item, "Link", "</buckets/items/keys/"+item+`>; riaktag="has"`)
	}
	browser.Eval[string](p.Browser, `location.hash = "#/data/lists/k"`)
	p.click("Resolve siblings")
	p.confirm()
	p.awaitText("This key has one value.")
	header := p.mustSend(http.MethodGet, address, path, "")
	for _, item := range items {
		if !strings.Contains(header.Get("X-Riak-Index-item_bin"), item) || !strings.Contains(header.Get("Link"), item) {
			p.t.Errorf("the merge has dropped the term or the link %s: %v", item, header)
		}
	}
}

func (p *console) addIndex(name, pointer string) {
	p.t.Helper()
	p.setField(".indexes [name=field]", name)
	p.setField(".indexes [name=pointer]", pointer)
	browser.Eval[bool](p.Browser, `document.querySelector(".indexes details").open = true`)
	p.click("Add index…")
	p.confirm()
}
