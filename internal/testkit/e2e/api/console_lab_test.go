//go:build browser

package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// TestConsoleLeadsToTheLab starts at the README's address, and follows the console's advice until it has seen hinted handoff.
func TestConsoleLeadsToTheLab(t *testing.T) {
	t.Parallel()
	p := &console{Browser: browser.Open(t), t: t}
	port := lab.AllocateDevPorts(t, 4)
	plain := lab.StartDevAt(t, port)
	plain.AwaitReady(t)
	p.Navigate("http://"+plain.HTTPAddr(0)+"/ui/", "header nav")
	p.click("Lab")
	p.awaitText("make run ARGS='--chaos --nodes 4'")
	p.checkAppearance("lab-directions")

	plain.AwaitExit(t)
	d := lab.StartDevAt(t, port, "--chaos")
	d.AwaitReady(t)
	p.awaitText("Open the Lab")
	p.click("Lab")
	p.completeLab(func() {})
	p.awaitTextIn(".tutorial", "Watch the repair: anti-entropy", "by anti-entropy")
	if text := browser.Eval[string](p.Browser, `document.querySelector(".tutorial").textContent`); strings.Contains(text, "hint") {
		t.Errorf("three nodes store no hints, but the Lab says: %s", text)
	}
	p.checkAppearance("lab-three-nodes")

	add := e2e.Command{Args: []string{"dev", "add"}, Env: []string{
		"CARTWHEEL_CHAOS=http://" + e2e.Addr(port+e2e.ChaosOffset), "CARTWHEEL_ENDPOINT=http://" + d.HTTPAddr(0),
	}}
	if _, code := lab.Run(t, e2e.ShortTimeout, add); code != 0 {
		t.Fatalf("dev add has exited with %d", code)
	}
	for i := range 4 {
		e2e.Eventually(t, e2e.ShortTimeout, "the fourth node has joined", func() error {
			body, err := lab.Get("http://" + d.HTTPAddr(i) + "/cluster")
			var cluster struct {
				Settled bool
				Members []any
			}
			if err == nil {
				err = json.Unmarshal(body, &cluster)
			}
			if err != nil || !cluster.Settled || len(cluster.Members) != 4 {
				return fmt.Errorf("%s (%v)", body, err)
			}
			return nil
		})
	}

	p.Navigate("http://"+e2e.Addr(port+e2e.ChaosOffset)+"/ui/?again#/lab", "header nav")
	p.completeLab(func() {})
	p.awaitTextIn(".tutorial", "Watch the repair: hinted handoff")
}

func TestLabDoesNotTickAStepWithoutItsFault(t *testing.T) {
	t.Parallel()
	p, _ := openChaosConsole(t)
	p.click("Lab")
	p.click("Write “green”")
	p.click("Read with R = 2")
	p.awaitTextIn(".tutorial li.present", "Kill a node")
	p.click(browser.Eval[string](p.Browser, `document.querySelector(".tutorial button.main").textContent`))
	p.click("Write “black”")
	p.awaitTextIn(".tutorial li.present", "Try a read with R = 3")

	p.click("Heal all")
	p.WaitUntil("all nodes to run", `!document.querySelector(".nodes .unavailable")`, e2e.ShortTimeout)
	p.click("Read with R = 2, then R = 3")
	p.awaitTextIn(".tutorial li.present", "to be down", "Try a read with R = 3")

	p.click("Start again")
	p.awaitTextIn(".tutorial li.present", "Write with W = 2")
}

// A late read for the diagram would repair the restarted owner, which the tutorial promises to show
// "without another client request".
func TestLabDiagramDoesNotRepeatTheReadOfAStep(t *testing.T) {
	t.Parallel()
	p, _ := openChaosConsole(t)
	browser.Eval[bool](p.Browser, `(() => {
	  const send = window.fetch, released = new Promise((resolve) => { window.releaseDiagram = resolve; });
	  let inspections = 0;
	  window.diagramReads = 0;
	  window.fetch = async (url, options) => {
	    if (url.startsWith("/cluster/explain") && ++inspections > 1) await released;
	    if (url.endsWith("/keys/tea")) window.diagramReads++;
	    return send(url, options);
	  };
	  return true;
	})()`)

	p.click("Lab")
	p.click("Write “green”")
	p.click("Read with R = 2")
	p.awaitTextIn(".tutorial li.present", "Kill a node")
	browser.Eval[bool](p.Browser, `window.releaseDiagram() || true`)
	p.awaitTextIn(".lab .legend", "green")

	if reads := browser.Eval[int](p.Browser, `window.diagramReads`); reads != 0 {
		t.Errorf("the diagram has read the key %d times, although a step had read its value", reads)
	}
}

// The top of this test's screenshot is docs/pictures/page-lab.png.
func TestLabShowsAnOwnerThatIsDown(t *testing.T) {
	t.Parallel()
	p, _ := openChaosConsole(t)
	p.SetViewport(1184, 760, "light") // The Lab's three columns just fit.
	p.click("Lab")
	p.click("Write “green”")
	p.click("Read with R = 2")
	p.awaitTextIn(".tutorial li.present", "Kill a node")
	p.click(browser.Eval[string](p.Browser, `document.querySelector(".tutorial button.main").textContent`))
	p.click("Write “black”")

	p.awaitTextIn(".tutorial li.present", "Try a read with R = 3")
	p.awaitTextIn("header", "Degraded")
	p.awaitTextIn(".lab .legend", "black")
	p.WaitUntil("the owner to be struck through", `document.querySelector(".key .node-circle.unavailable")`, e2e.ShortTimeout)
	p.checkAccessibility()
	p.Screenshot("lab-down")
}

// TestConsoleWritesOnBothSidesOfASplit partitions five nodes into two and three with one click.
func TestConsoleWritesOnBothSidesOfASplit(t *testing.T) {
	t.Parallel()
	p, d := openChaosConsole(t)
	key := keyOwnedBy(t, d, "n1", "n4")
	p.click("Lab")
	p.click("Split off n1 and n2")
	p.WaitUntil("six cut links", `document.querySelectorAll(".wire.cut").length === 6`, e2e.ShortTimeout)
	p.checkAppearance("split")

	browser.Eval[string](p.Browser, fmt.Sprintf(`location.hash = "#/data/b/%s"`, key))
	p.setField(".slider input", "1") // One side has only one of the owners.
	for i, node := range []string{"n1", "n4"} {
		p.setField("[name=coordinator]", node)
		p.awaitTextIn("header", "Connected to "+node)
		p.click("Read with R = 1")
		p.WaitUntil("a read of the missing key", `document.querySelector("textarea") && !document.querySelector(".value")`, e2e.ShortTimeout)
		p.setField("textarea", []string{"tea", "coffee"}[i])
		p.click("Write")
		p.confirm()
		p.awaitTextIn(".editor .done", "Acknowledged")
	}
	p.checkAppearance("coordinator")

	p.click("Lab")
	p.click("Heal all")
	p.click("Data")
	p.WaitUntil("both siblings", `document.querySelectorAll(".value").length === 2 || document.querySelector(".notice button").click()`, e2e.ShortTimeout)
}

// keyOwnedBy returns a key of the bucket b whose owners include both nodes.
func keyOwnedBy(t *testing.T, d *e2e.Dev, a, b string) string {
	t.Helper()
	for i := range 1000 {
		var explanation struct {
			N          int
			Preference []string
		}
		key := fmt.Sprint("k", i)
		body, err := lab.Get("http://" + d.HTTPAddr(0) + "/cluster/explain?bucket=b&key=" + key)
		if err == nil {
			err = json.Unmarshal(body, &explanation)
		}
		if err != nil {
			t.Fatal(err)
		}

		if owners := explanation.Preference[:explanation.N]; slices.Contains(owners, a) && slices.Contains(owners, b) {
			return key
		}
	}

	t.Fatalf("%s and %s own no key together", a, b)
	return ""
}

// During a network partition, the read of the seventh step sees only one of the concurrent writes.
func TestLabCompletesTheConflictAfterAPartition(t *testing.T) {
	t.Parallel()
	p, _ := openChaosConsole(t)
	p.click("Lab")
	for i := range 6 {
		p.WaitUntil("the step "+labSteps[i], `!document.querySelector(".tutorial button.main:enabled").click()`, e2e.ShortTimeout)
		p.WaitUntil("its result", fmt.Sprintf(`document.querySelectorAll(".tutorial li.past").length > %d`, i), e2e.ShortTimeout)
	}

	// The two writers are on different sides, and the first has two other nodes on its side.
	writers := regexp.MustCompile(`through (n\d)`).FindAllStringSubmatch(browser.Eval[string](p.Browser, `document.querySelector("li.present").textContent`), 2)
	others := slices.DeleteFunc([]string{"n1", "n2", "n3", "n4", "n5"}, func(node string) bool { return node == writers[0][1] || node == writers[1][1] })
	for _, from := range []string{writers[0][1], others[0], others[1]} {
		for _, to := range []string{writers[1][1], others[2]} {
			body := fmt.Sprintf(`{"from": %q, "to": %q}`, from, to)
			p.mustSend(http.MethodPost, strings.TrimPrefix(p.baseURL, "http://"), "/chaos/cut", body, "Content-Type", "application/json")
		}
	}
	p.WaitUntil("six cut links", `document.querySelectorAll(".wire.cut").length === 6`, e2e.ShortTimeout)
	p.click("Write both")
	p.awaitTextIn(".tutorial li.present .error", "")
	p.Screenshot("lab-partitioned")

	p.click("Heal all")
	p.awaitTextIn(".tutorial li.present", "Resolve the siblings")
	p.WaitUntil("no error", `!document.querySelector(".tutorial .error")`, e2e.ShortTimeout)
}
