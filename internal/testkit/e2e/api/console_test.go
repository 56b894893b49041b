//go:build browser

package api

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// console drives the web console in a real browser.
type console struct {
	*browser.Browser
	t       *testing.T
	baseURL string
}

// openChaosConsole starts "cartwheel dev --chaos" with five nodes, and opens the web console that
// its fault injection API serves.
func openChaosConsole(t *testing.T) (*console, *e2e.Dev) {
	t.Helper()
	// Open the browser first, so that no cluster is started if the test is skipped.
	b := browser.Open(t)
	d := lab.StartChaosDev(t, 5)
	p := &console{Browser: b, t: t, baseURL: "http://" + e2e.Addr(d.Port+e2e.ChaosOffset)}
	b.SetViewport(1280, 900, "light")
	b.Navigate(p.baseURL+"/", "header nav")
	return p, d
}

// click waits for an enabled button or link with exactly this label, and clicks it.
func (p *console) click(label string) {
	p.t.Helper()
	find := fmt.Sprintf(`[...document.querySelectorAll("button, a")].find((e) => e.textContent.trim() === %q && !e.disabled)`, label)
	p.WaitUntil("a button "+label, find, e2e.ShortTimeout)
	browser.Eval[bool](p.Browser, "("+find+").click() || true")
}

// confirm accepts the dialog that precedes a change, and waits until the console has drawn its next frame.
func (p *console) confirm() {
	p.t.Helper()
	p.WaitUntil("a dialog", `document.querySelector("dialog[open]")`, e2e.ShortTimeout)
	browser.Eval[bool](p.Browser, `(() => {
	  const dialog = document.querySelector("dialog[open]");
	  window.isDrawn = false;
	  dialog.addEventListener("close", () => requestAnimationFrame(() => { window.isDrawn = true; }));
	  dialog.querySelector(".main, .danger").click();
	  return true;
	})()`)
	p.WaitUntil("the next frame", "isDrawn", e2e.ShortTimeout)
}

// awaitText waits until the page contains the text.
func (p *console) awaitText(text string) {
	p.t.Helper()
	p.WaitUntil("the text "+text, fmt.Sprintf("document.body.innerText.includes(%q)", text), e2e.ShortTimeout)
}

// expectNoBrowserErrors fails the test if the browser has reported an error that contains none of
// the given texts, or if the page has sent a request to another host.
func (p *console) expectNoBrowserErrors(except ...string) {
	p.t.Helper()
	problems, requests := p.DrainEvents()
	for _, problem := range problems {
		expected := false
		for _, e := range except {
			expected = expected || strings.Contains(problem, e)
		}
		if !expected {
			p.t.Errorf("the browser reported an error: %s", problem)
		}
	}
	for _, r := range requests {
		if !strings.HasPrefix(r, p.baseURL+"/") {
			p.t.Errorf("the page sent a request to another host: %s", r)
		}
	}
}

// failedRequestMessage is what the browser logs for an error status. The tests cause such responses
// on purpose, with a missing key or a quorum that cannot be met.
const failedRequestMessage = "Failed to load resource"

// TestConsoleTour uses the web console as a person would. It views the cluster, completes the
// guided steps of the Lab tab, resolves siblings, and sees that a killed node is reported.
func TestConsoleTour(t *testing.T) {
	t.Parallel()
	p, d := openChaosConsole(t)
	p.awaitText("The cluster is healthy")
	p.awaitText("All 5 nodes are up")
	if os.Getenv(browser.ScreenshotDirEnv) != "" {
		p.generateTraffic(d)
	}
	p.awaitTextIn(rowSelector("n2"), d.HTTPAddr(1))
	p.awaitTextIn(rowSelector("n2")+" .badge.good", "up")
	p.checkAppearance("cluster")
	p.expectNoBrowserErrors()

	p.click("Lab")
	p.completeLab(func() {})
	p.awaitTextIn(".tutorial", "Watch the repair: hinted handoff", "has delivered 1 hint")
	p.checkAppearance("lab")
	p.checkLatencyControls()
	p.expectNoBrowserErrors(failedRequestMessage)

	client := e2e.Object{Bucket: "carts", Key: "anna", Client: lab.HTTP}
	node := &e2e.Node{HTTP: d.HTTPAddr(0)}
	for _, value := range []string{"milk\n<script>bread</script>", "milk\neggs"} {
		if r, err := client.Do(node, "PUT", "", "", value); err != nil || r.Status != 204 {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	p.Navigate(p.baseURL+"/ui/?again#/data/carts/anna", "header nav")
	p.awaitText("This key has 2 siblings.")
	p.awaitText("<script>bread</script>")
	p.checkAppearance("siblings")
	p.click("Resolve siblings")
	p.confirm()
	p.awaitText("This key has one value.")

	// The order of the siblings depends on which owners have coordinated the writes.
	merges := []string{"milk\n<script>bread</script>\neggs", "milk\neggs\n<script>bread</script>"}
	if r, err := client.Do(node, "GET", "?r=all", "", ""); err != nil || r.Status != 200 || !slices.Contains(merges, r.Body) {
		t.Errorf("after the merge: %+v, %v", r, err)
	}
	p.expectNoBrowserErrors(failedRequestMessage)

	p.click("Cluster")
	p.awaitText("The cluster is healthy")
	if err := d.Chaos("kill", "n1"); err != nil { // The console has used this node so far.
		t.Fatal(err)
	}
	start := time.Now()
	p.WaitUntil("the node to be named", `document.querySelector(".health h1").textContent.startsWith("Degraded: n1 ")`, e2e.ShortTimeout)
	t.Logf("the page named the dead node after %v", time.Since(start))
	p.awaitText("Degraded: n1 is down")
	p.checkOutage(d)
	p.expectNoBrowserErrors(failedRequestMessage)
}

// labSteps has the start of the label of each step's button.
var labSteps = []string{"Write “green”", "Read with R = 2", "Kill", "Write “black”", "Read with R = 2, then R = 3", "Start", "Write both", "Write “mint and chai”"}

// completeLab runs all steps of the Lab, calls afterStep after each, and checks the errors that the steps teach.
func (p *console) completeLab(afterStep func()) {
	p.t.Helper()
	for i, step := range labSteps {
		find := fmt.Sprintf(`[...document.querySelectorAll(".tutorial li.present button.main")].find((e) => e.textContent.startsWith(%q) && !e.disabled)`, step)
		p.WaitUntil("the step "+step, find, e2e.ShortTimeout)
		browser.Eval[bool](p.Browser, "("+find+").click() || true")
		p.WaitUntil("the result of "+step, fmt.Sprintf(`document.querySelectorAll(".tutorial li.past").length > %d`, i), e2e.ShortTimeout)
		afterStep()
	}
	p.awaitTextIn(".tutorial", "returned 503 quorum_not_reached", "returned 409 conflict with “", "You have completed all steps.")
}

// checkOutage checks how the console shows that n1 is down, and the hints that other nodes store for it.
func (p *console) checkOutage(d *e2e.Dev) {
	p.t.Helper()
	for i := range 40 {
		p.mustPut(d.HTTPAddr(1), fmt.Sprint("/buckets/outage/keys/k", i), "value")
	}
	p.awaitTextIn(rowSelector("n1"), "down")
	p.awaitTextIn(".ring-diagram", "4/5", "n1 is down")
	p.WaitUntil("a cross on the marker of n1 only", `[...document.querySelectorAll(".marker:has(.cross) > text")].map((e) => e.textContent).join() === "n1"`, e2e.ShortTimeout)
	p.awaitTextIn(".members", "for n1")
	p.awaitTextIn(".tasks", "Storing hints for n1")
	p.checkAppearance("down")
	p.click("n1")
	p.awaitTextIn(".heading", "n1 has been down")
	p.awaitTextIn(".figures", "to receive", "of 768 replicas")
	p.checkAppearance("node-down")
	p.click("Nodes")
	p.awaitTextIn(".members", "for n1")
	browser.Eval[bool](p.Browser, `[...document.querySelectorAll(".members tr")].find((e) => e.textContent.includes("for n1")).querySelector("a").click() || true`)
	p.awaitTextIn("table.hints", "n1")
	p.checkAppearance("node")
}

// rowSelector returns the CSS selector of the table row for a node, a bucket or a key.
func rowSelector(name string) string { return fmt.Sprintf("tr[data-key='%s']", name) }

// awaitTextIn waits until the selected element contains all the texts.
func (p *console) awaitTextIn(selector string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.WaitUntil(text+" in "+selector, fmt.Sprintf("document.querySelector(%q).textContent.includes(%q)", selector, text), e2e.ShortTimeout)
	}
}

// setField changes a form field as a user would.
func (p *console) setField(selector, value string) {
	p.t.Helper()
	p.WaitUntil(selector, fmt.Sprintf(`(() => {
	  const field = document.querySelector(%q);
	  field.value = %q;
	  return field.dispatchEvent(new Event("input")) && field.dispatchEvent(new Event("change"));
	})()`, selector, value), e2e.ShortTimeout)
}

// mustSend sends a request that must succeed, and returns the headers of the response. The header
// arguments are alternating names and values.
func (p *console) mustSend(method, address, path, body string, header ...string) http.Header {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "text/plain")
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response, err := lab.HTTP.Do(request)
	if err != nil {
		p.t.Fatal(err)
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || response.StatusCode > http.StatusMultipleChoices {
		p.t.Fatalf("%s %s: status %d: %s (%v)", method, path, response.StatusCode, text, err)
	}
	return response.Header
}

func (p *console) mustPut(address, path, body string, header ...string) {
	p.t.Helper()
	p.mustSend(http.MethodPut, address, path, body, header...)
}

// checkAppearance checks that the current view is readable in both themes and on a phone, and saves
// screenshots if they are requested.
func (p *console) checkAppearance(name string) {
	p.t.Helper()
	for _, screen := range []struct {
		suffix, scheme string
		width, height  int64
	}{{"-dark", "dark", 1280, 800}, {"-phone", "dark", 390, 844}, {"", "light", 1280, 800}} {
		p.SetViewport(screen.width, screen.height, screen.scheme)
		p.checkAccessibility()
		p.Screenshot(name + screen.suffix)
	}
}

// checkLatencyControls uses the Lab's latency controls, and leaves the network without delays.
func (p *console) checkLatencyControls() {
	p.t.Helper()
	awaitRoundTrip := func(link, roundTrip string) {
		p.t.Helper()
		p.WaitUntil(link+" with "+roundTrip, fmt.Sprintf(`document.querySelector("[aria-label='Cut the link between %s (round trip %s)']")`,
			link, roundTrip), e2e.ShortTimeout)
	}
	p.click("regions")
	awaitRoundTrip("n1 and n3", "60 ms")
	p.click("Set delay") // This adds 50 ms to all links of n1.
	awaitRoundTrip("n1 and n3", "110 ms")
	p.setField(".latency [name=to]", "n2")
	p.setField(".latency [name=jitter]", "5")
	p.click("Set delay")
	awaitRoundTrip("n1 and n2", "120 ± 5 ms")
	p.checkAppearance("latency")
	p.click("Remove") // The first entry is the delay between n1 and n2.
	awaitRoundTrip("n1 and n2", "70 ms")
	p.click("Heal all")
	awaitRoundTrip("n1 and n2", "20 ms")
	p.click("none")
	p.WaitUntil("no delays", `!document.querySelector(".round-trip")`, e2e.ShortTimeout)
}

// generateTraffic sends requests for a minute, so that the table and the charts have data to show
// in the screenshots.
func (p *console) generateTraffic(d *e2e.Dev) {
	p.click("1 min")
	value := strings.Repeat("milk, eggs, bread\n", 40)
	for i, start := 0, time.Now(); time.Since(start) < time.Minute; i++ {
		path := fmt.Sprint("/buckets/carts/keys/user-", i)
		p.mustPut(d.HTTPAddr(i%5), path, value)
		for range 3 {
			p.mustSend(http.MethodGet, d.HTTPAddr(i%5), path, "")
		}
	}
}

// checkAccessibility checks that the page is not wider than the screen, that all text has enough
// contrast, and that every control has an accessible name.
func (p *console) checkAccessibility() {
	p.t.Helper()
	for _, problem := range browser.Eval[[]string](p.Browser, accessibilityScript) {
		p.t.Error(problem)
	}
}

const accessibilityScript = `(() => {
  const faults = [], over = document.documentElement.scrollWidth - innerWidth;
  if (over > 0) faults.push("the page is " + over + " px wider than the screen");
  const canvas = document.createElement("canvas").getContext("2d", {willReadFrequently: true});
  const rgb = (c) => { canvas.clearRect(0, 0, 1, 1); canvas.fillStyle = c; canvas.fillRect(0, 0, 1, 1); return [...canvas.getImageData(0, 0, 1, 1).data]; };
  const light = ([r, g, b]) => [r, g, b].map((v) => v / 255).map((v) => v <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4).reduce((s, v, i) => s + v * [.2126, .7152, .0722][i], 0);
  const ground = (e) => { for (; e; e = e.parentElement) { const c = rgb(getComputedStyle(e).backgroundColor); if (c[3] > 250) return c; } return rgb(getComputedStyle(document.documentElement).backgroundColor); };
  const seen = new Set();
  for (const e of document.querySelectorAll("body *")) {
    const own = [...e.childNodes].some((n) => n.nodeType === 3 && n.data.trim()), box = e.getBoundingClientRect(), style = getComputedStyle(e);
    if (!own || box.width < 2 || box.height < 2 || e.closest(".visually-hidden, .skip, [disabled], .dim") || style.visibility === "hidden") continue;
    const a = light(rgb(e instanceof SVGElement ? style.fill : style.color)), b = light(ground(e)), ratio = (Math.max(a, b) + .05) / (Math.min(a, b) + .05);
    const what = e.nodeName + " " + e.getAttribute("class") + ": " + e.textContent.trim().slice(0, 30);
    if (ratio < 4.5 && !seen.has(what)) { seen.add(what); faults.push("contrast " + ratio.toFixed(2) + " of " + what); }
  }
  for (const e of document.querySelectorAll("button, a, input, select, textarea, [tabindex='0'], svg[role]")) {
    const name = e.getAttribute("aria-label") || e.textContent.trim() || e.labels?.[0]?.textContent.trim() || e.title;
    if (!name) faults.push("no name: " + e.outerHTML.slice(0, 120));
  }
  return faults;
})()`
