//go:build browser

package clients

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

func init() { newTools = append(newTools, consoleTool) }

// page is the web console in a browser of its own.
type page struct{ *browser.Browser }

func (p page) setField(selector, value string) {
	p.WaitUntil(selector, fmt.Sprintf(`(() => {
	  const field = document.querySelector(%q);
	  field.value = %q;
	  return field.dispatchEvent(new Event("input"));
	})()`, selector, value), e2e.ShortTimeout)
}

// click clicks the first element that matches the selector and has the label.
func (p page) click(selector, label string) {
	p.WaitUntil(label, fmt.Sprintf(`![...document.querySelectorAll(%q)].find((e) => e.textContent.includes(%q) && !e.disabled).click()`,
		selector, label), e2e.ShortTimeout)
}

// result waits for the text that reports success, or for an error.
func (p page) result(selector, text string) outcome {
	const message = `[...document.querySelectorAll("main .error")].map((e) => e.textContent).join("")`
	p.WaitUntil("the result", fmt.Sprintf(`%s || document.querySelector(%q).textContent.includes(%q)`, message, selector, text), e2e.ShortTimeout)
	shown := browser.Eval[string](p.Browser, message)
	return outcome{shown != "", shown}
}

func consoleTool(url string) tool {
	open := func(t *testing.T, place string) page {
		p := page{browser.Open(t)}
		p.Navigate(url+"/ui/#/data/"+place, "header nav")
		return p
	}
	return tool{
		name: "console", offersOnlyDeclaredIndexes: true,
		put: func(t *testing.T, bucket, _ string) outcome {
			p := open(t, bucket+"/k")
			p.result(".value", "first")
			p.setField("textarea", "second")
			p.click("button", "Write")
			p.click("dialog[open] :is(.main, .danger)", "")
			return p.result(".value", "second")
		},
		query: func(t *testing.T, bucket, _ string) outcome {
			p := open(t, bucket)
			p.setField(".indexes [name=index]", "nmae_bin")
			p.setField(".indexes [name=from]", "Ann")
			p.click("button", "Query")
			return p.result(".indexes", "No further keys match.")
		},
		count: func(t *testing.T, bucket, _ string) outcome {
			p := open(t, bucket+"/c")
			p.click("a", "Create a counter instead")
			p.setField("[name=amount]", "5")
			p.click("button", "Increment")
			p.click("dialog[open] :is(.main, .danger)", "")
			return p.result(".number", "5")
		},
	}
}
