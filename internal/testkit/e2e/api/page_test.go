package api

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// page is the page of "dev --chaos" in a real browser.
type page struct {
	*browser.Browser
	t    *testing.T
	base string
}

func openPage(t *testing.T) (*page, *e2e.Dev) {
	t.Helper()
	b := browser.Open(t) // first: without one no cluster is needed
	d := lab.StartChaosDev(t, 5)
	p := &page{Browser: b, t: t, base: "http://" + e2e.Addr(d.Port+e2e.ChaosOffset)}
	b.View(1280, 900, "light")
	b.Go(p.base+"/", "header nav")
	return p, d
}

// press clicks the button, link or tab that says this.
func (p *page) press(words string) {
	p.t.Helper()
	find := fmt.Sprintf(`[...document.querySelectorAll("button, a")].find((e) => e.textContent.trim() === %q && !e.disabled)`, words)
	p.Until("a button "+words, find, e2e.ShortTimeout)
	browser.Eval[bool](p.Browser, "("+find+").click() || true")
}

// says waits until the page has these words.
func (p *page) says(words string) {
	p.t.Helper()
	p.Until("the words "+words, fmt.Sprintf("document.body.innerText.includes(%q)", words), e2e.ShortTimeout)
}

// quiet fails if the browser has complained, or asked another host.
func (p *page) quiet(except ...string) {
	p.t.Helper()
	problems, requests := p.Told()
	for _, problem := range problems {
		expected := false
		for _, e := range except {
			expected = expected || strings.Contains(problem, e)
		}
		if !expected {
			p.t.Errorf("the browser complains: %s", problem)
		}
	}
	for _, r := range requests {
		if !strings.HasPrefix(r, p.base+"/") {
			p.t.Errorf("the page asked for %s", r)
		}
	}
}

// notRead is what a browser notes of answers that are no success: a key that is not there yet, a level out of reach.
const notRead = "Failed to load resource"

// TestPage uses the page as people do: it looks, follows the story to its end, merges siblings, and is told within
// seconds of a node that was killed.
func TestPage(t *testing.T) {
	t.Parallel()
	p, d := openPage(t)
	p.says("The cluster is healthy")
	p.says("All 5 nodes are up")
	if os.Getenv(browser.ShotsEnv) != "" {
		p.pose(d)
	}
	p.shows(row("n2"), d.HTTPAddr(1))
	p.shows(row("n2")+" .badge.good", "up")
	p.inspect("cluster")
	p.quiet()

	p.press("Lab")
	p.says("Quorums, step by step")
	for _, step := range []string{"Write “green”", "Read with R = 2", "Kill", "Write “black”", "Read with R = 2, then R = 3", "Start", "Write both", "Write “mint and chai”"} {
		find := fmt.Sprintf(`[...document.querySelectorAll(".tutorial li.present button.main")].find((e) => e.textContent.startsWith(%q) && !e.disabled)`, step)
		p.Until("the step "+step, find, e2e.ShortTimeout)
		browser.Eval[bool](p.Browser, "("+find+").click() || true")
	}
	p.says("You have completed all steps.")
	p.inspect("lab")
	p.tryLatency()
	p.quiet(notRead)

	client := e2e.Object{Bucket: "carts", Key: "anna", Client: lab.HTTP}
	node := &e2e.Node{HTTP: d.HTTPAddr(0)}
	for _, value := range []string{"milk\n<script>bread</script>", "milk\neggs"} {
		if r, err := client.Do(node, "PUT", "", "", value); err != nil || r.Status != 204 {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	p.Go(p.base+"/ui/?again#/data/carts/anna", "header nav")
	p.says("This key has 2 siblings.")
	p.says("<script>bread</script>")
	p.inspect("siblings")
	p.press("Resolve siblings")
	p.says("This key has one value.")
	if r, err := client.Do(node, "GET", "?r=all", "", ""); err != nil || r.Status != 200 || r.Body != "milk\n<script>bread</script>\neggs" {
		t.Errorf("after the merge: %+v, %v", r, err)
	}
	p.quiet(notRead)

	p.press("Cluster")
	p.says("The cluster is healthy")
	if err := d.Chaos("kill", "n1"); err != nil { // which has answered for the page so far
		t.Fatal(err)
	}
	start := time.Now()
	p.Until("the node to be named", `document.querySelector(".health h1").textContent.startsWith("Degraded: n1 ")`, e2e.ShortTimeout)
	t.Logf("the page named the dead node after %v", time.Since(start))
	p.says("Degraded: n1 is down")
	p.checkOutage(d)
	p.quiet(notRead)
}

// checkOutage checks how the console shows that n1 is down, and the hints that other nodes store for it.
func (p *page) checkOutage(d *e2e.Dev) {
	p.t.Helper()
	for i := range 40 {
		p.put(d.HTTPAddr(1), fmt.Sprint("/buckets/outage/keys/k", i), "value")
	}
	p.shows(row("n1"), "down")
	p.shows(".ring-diagram", "4/5", "n1 is down")
	p.Until("a cross on the marker of n1 only", `[...document.querySelectorAll(".marker:has(.cross) > text")].map((e) => e.textContent).join() === "n1"`, e2e.ShortTimeout)
	p.shows(".members", "for n1")
	p.shows(".tasks", "Storing hints for n1")
	p.inspect("down")
	p.press("n1")
	p.shows(".heading", "n1 has been down")
	p.shows(".figures", "to receive")
	p.inspect("node-down")
	p.press("Nodes")
	p.shows(".members", "for n1")
	browser.Eval[bool](p.Browser, `[...document.querySelectorAll(".members tr")].find((e) => e.textContent.includes("for n1")).querySelector("a").click() || true`)
	p.shows("table.hints", "n1")
	p.inspect("node")
}

// row returns the selector of the table row for a node, a bucket or a key.
func row(name string) string { return fmt.Sprintf("tr[data-key='%s']", name) }

// shows waits until the element contains all the texts.
func (p *page) shows(selector string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.Until(text+" in "+selector, fmt.Sprintf("document.querySelector(%q).textContent.includes(%q)", selector, text), e2e.ShortTimeout)
	}
}

// enter changes a form field as a user would.
func (p *page) enter(selector, value string) {
	p.t.Helper()
	p.Until(selector, fmt.Sprintf(`(() => {
	  const field = document.querySelector(%q);
	  field.value = %q;
	  return field.dispatchEvent(new Event("input")) && field.dispatchEvent(new Event("change"));
	})()`, selector, value), e2e.ShortTimeout)
}

// send sends a request that must succeed, and returns the headers of the response. The header arguments are names and values in turn.
func (p *page) send(method, address, path, body string, header ...string) http.Header {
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

func (p *page) put(address, path, body string, header ...string) {
	p.t.Helper()
	p.send(http.MethodPut, address, path, body, header...)
}

// inspect checks that the current view is readable in both themes and on a phone, and saves screenshots if they are requested.
func (p *page) inspect(name string) {
	p.t.Helper()
	for _, screen := range []struct {
		suffix, scheme string
		width, height  int64
	}{{"-dark", "dark", 1280, 800}, {"-phone", "dark", 390, 844}, {"", "light", 1280, 800}} {
		p.View(screen.width, screen.height, screen.scheme)
		p.readable()
		p.Shoot(name + screen.suffix)
	}
}

// tryLatency uses the Lab's latency controls, and leaves the network without delays.
func (p *page) tryLatency() {
	p.t.Helper()
	shows := func(link, roundTrip string) {
		p.t.Helper()
		p.Until(link+" with "+roundTrip, fmt.Sprintf(`document.querySelector("[aria-label='Cut the link between %s (round trip %s)']")`,
			link, roundTrip), e2e.ShortTimeout)
	}
	p.press("regions")
	shows("n1 and n3", "60 ms")
	p.press("Set delay") // 50 ms on all links of n1
	shows("n1 and n3", "110 ms")
	p.enter(".latency [name=to]", "n2")
	p.enter(".latency [name=jitter]", "5")
	p.press("Set delay")
	shows("n1 and n2", "120 ± 5 ms")
	p.inspect("latency")
	p.press("Remove") // the first entry is the delay between n1 and n2
	shows("n1 and n2", "70 ms")
	p.press("Heal all")
	shows("n1 and n2", "20 ms")
	p.press("none")
	p.Until("no delays", `!document.querySelector(".round-trip")`, e2e.ShortTimeout)
}

// pose sends requests for a minute, so that the table and the charts have something to show in the screenshots.
func (p *page) pose(d *e2e.Dev) {
	p.press("1 min")
	value := strings.Repeat("milk, eggs, bread\n", 40)
	for i, start := 0, time.Now(); time.Since(start) < time.Minute; i++ {
		path := fmt.Sprint("/buckets/carts/keys/user-", i)
		p.put(d.HTTPAddr(i%5), path, value)
		for range 3 {
			p.send(http.MethodGet, d.HTTPAddr(i%5), path, "")
		}
	}
}

// readable checks what can be measured: nothing is wider than the screen, every text has enough contrast, and
// everything that can be used has a name.
func (p *page) readable() {
	p.t.Helper()
	for _, fault := range browser.Eval[[]string](p.Browser, readableScript) {
		p.t.Error(fault)
	}
}

const readableScript = `(() => {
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
