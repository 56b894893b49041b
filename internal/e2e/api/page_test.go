package api

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/browsertest"
	"cartwheel/internal/e2e"
)

// page is the page of "dev --chaos" in a real browser.
type page struct {
	*browsertest.Browser
	t    *testing.T
	base string
}

func openPage(t *testing.T) (*page, *e2e.Dev) {
	t.Helper()
	b := browsertest.Open(t) // first: without one no cluster is needed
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
	browsertest.Eval[bool](p.Browser, "("+find+").click() || true")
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
	p.says("All is well.")
	p.says("5 nodes answer")
	p.readable()
	if os.Getenv(browsertest.ShotsEnv) != "" {
		p.pose(d)
	}
	p.Shoot("cluster")
	p.quiet()

	p.press("Lab")
	p.says("Why two of three are enough")
	for _, step := range []string{"Write “green”", "Read with R = 2", "Kill", "Write “black”", "Read with R = 2, then R = 3", "Start", "Write both", "Write “mint and chai”"} {
		find := fmt.Sprintf(`[...document.querySelectorAll(".story li.present button.main")].find((e) => e.textContent.startsWith(%q) && !e.disabled)`, step)
		p.Until("the step "+step, find, e2e.ShortTimeout)
		browsertest.Eval[bool](p.Browser, "("+find+").click() || true")
	}
	p.says("That was all.")
	p.readable()
	p.Shoot("lab")
	p.tryLatency()
	p.quiet(notRead)

	client := e2e.Object{Bucket: "carts", Key: "anna", Client: lab.HTTP}
	node := &e2e.Node{HTTP: d.HTTP(0)}
	for _, value := range []string{"milk\n<script>bread</script>", "milk\neggs"} {
		if r, err := client.Ask(node, "PUT", "", "", value); err != nil || r.Status != 204 {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	p.Go(p.base+"/ui/?again#/data/carts/anna", "header nav")
	p.says("2 values stand side by side")
	p.says("<script>bread</script>")
	p.readable()
	p.Shoot("siblings")
	p.press("Write once")
	p.says("One value.")
	if r, err := client.Ask(node, "GET", "?r=all", "", ""); err != nil || r.Status != 200 || r.Body != "milk\n<script>bread</script>\neggs" {
		t.Errorf("after the merge: %+v, %v", r, err)
	}
	p.quiet(notRead)

	p.press("Cluster")
	p.says("All is well.")
	if err := d.Chaos("kill", "n1"); err != nil { // which has answered for the page so far
		t.Fatal(err)
	}
	start := time.Now()
	p.Until("the node to be named", `document.querySelector(".verdict h1").textContent.startsWith("n1 ")`, e2e.ShortTimeout)
	t.Logf("the page named the dead node after %v", time.Since(start))
	p.says("n1 is away")
	p.Shoot("away")
	p.View(390, 844, "dark")
	p.readable()
	p.Shoot("phone")
	p.quiet(notRead)
}

// tryLatency uses the Lab's latency controls, and leaves the network without delays.
func (p *page) tryLatency() {
	p.t.Helper()
	enter := func(field, value string) {
		browsertest.Eval[bool](p.Browser, fmt.Sprintf(`(() => {
		  const e = document.querySelector(".latency [name=%s]");
		  e.value = %q;
		  return e.dispatchEvent(new Event("change"));
		})()`, field, value))
	}
	shows := func(link, roundTrip string) {
		p.t.Helper()
		p.Until(link+" with "+roundTrip, fmt.Sprintf(`document.querySelector("[aria-label='Cut the link between %s (round trip %s)']")`,
			link, roundTrip), e2e.ShortTimeout)
	}
	p.press("regions")
	shows("n1 and n3", "60 ms")
	p.press("Set delay") // 50 ms on all links of n1
	shows("n1 and n3", "110 ms")
	enter("to", "n2")
	enter("jitter", "5")
	p.press("Set delay")
	shows("n1 and n2", "120 ± 5 ms")
	p.readable()
	p.Shoot("latency")
	p.press("Remove") // the first entry is the delay between n1 and n2
	shows("n1 and n2", "70 ms")
	p.press("Heal all")
	shows("n1 and n2", "20 ms")
	p.press("none")
	p.Until("no delays", `!document.querySelector(".round-trip")`, e2e.ShortTimeout)
}

// pose gives the page something to show for its picture.
func (p *page) pose(d *e2e.Dev) {
	for i := range 1500 {
		o := e2e.Object{Bucket: "carts", Key: fmt.Sprint("user-", i%40), Client: lab.HTTP}
		node := &e2e.Node{HTTP: d.HTTP(i % 5)}
		for _, method := range []string{"PUT", "GET", "GET", "GET"}[i%2:] {
			if _, err := o.Ask(node, method, "", "", "milk"); err != nil {
				p.t.Fatal(err)
			}
		}
	}
}

// readable checks what can be measured: nothing is wider than the screen, every text has enough contrast, and
// everything that can be used has a name.
func (p *page) readable() {
	p.t.Helper()
	for _, fault := range browsertest.Eval[[]string](p.Browser, readableScript) {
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
    if (!own || box.width < 2 || box.height < 2 || e.closest(".unseen, .skip, [disabled], .dim") || style.visibility === "hidden") continue;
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
