//go:build browser

package api

import (
	"encoding/json"
	"fmt"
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
