//go:build browser

package api

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// focus waits for an enabled control that matches the selector, and gives it the focus.
func (p *console) focus(selector string) {
	p.t.Helper()
	find := fmt.Sprintf("document.querySelector(%q)", selector+":enabled")
	p.WaitUntil("the control "+selector, find, e2e.ShortTimeout)
	browser.Eval[bool](p.Browser, find+".focus() || true")
}

// awaitFocus waits until the focus is on a link or an enabled button whose label starts with the text.
func (p *console) awaitFocus(text string) {
	p.t.Helper()
	const script = `((e) => e.matches("a, button:enabled") && (e.ariaLabel ?? e.textContent).startsWith(%q))(document.activeElement)`
	p.WaitUntil("the focus on "+text, fmt.Sprintf(script, text), e2e.ShortTimeout)
}

func TestLabKeepsTheKeyboardFocus(t *testing.T) {
	t.Parallel()
	p, _ := openChaosConsole(t)
	p.click("Lab")

	// The Enter key alone completes the Lab.
	p.focus(".tutorial button.main")
	for _, step := range labSteps {
		p.awaitFocus(step)
		p.PressEnter()
	}
	p.awaitFocus("Open the key")

	p.focus(".tutorial .actions button")
	p.PressEnter()
	p.awaitFocus(labSteps[0])

	// A user who moves on during a step keeps the focus there.
	browser.Eval[bool](p.Browser, `document.activeElement.click() || document.querySelector("header .theme").focus() || true`)
	p.awaitTextIn(".tutorial li.present", "Read from another node")
	p.awaitFocus("Switch between")

	// The fault panel also replaces its buttons.
	p.focus("[aria-label='Kill n5']")
	p.PressEnter()
	p.awaitFocus("Start n5")
	p.PressEnter()
	p.awaitFocus("Pause n5")
	p.expectNoBrowserErrors(failedRequestMessage)
}
