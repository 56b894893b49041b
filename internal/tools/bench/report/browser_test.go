//go:build browser

package report

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/tools/bench/result"
)

// reportBrowser displays reports in a real browser.
type reportBrowser struct{ *browser.Browser }

// openReport opens a report, and fails the test if the browser requests anything other than the
// page or reports a problem.
func (b *reportBrowser) openReport(t *testing.T, run *result.Run) {
	t.Helper()
	var page bytes.Buffer
	if err := HTML(&page, run); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var paths []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		paths = append(paths, r.URL.Path)
		mu.Unlock()
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		if _, err := w.Write(page.Bytes()); err != nil {
			t.Log(err)
		}
	}))
	t.Cleanup(server.Close)
	b.DrainEvents()
	b.Navigate(server.URL+"/report", "footer")
	problems, requests := b.DrainEvents()
	mu.Lock()
	defer mu.Unlock()
	if len(paths) != 1 || len(requests) != 1 {
		t.Errorf("the server saw requests for %q, the browser made %q; want only the page", paths, requests)
	}
	if len(problems) > 0 {
		t.Errorf("the browser complains: %q", problems)
	}
}

// pageLayout holds measurements of the page at one window width and in one colour scheme.
type pageLayout struct {
	Background, Ink, Cell string // computed colours
	Overflow              float64
	Charts                []struct {
		ID                         string
		Left, Right, Width, Height float64
		Shapes                     int
		Name, Overlap              string
		Small                      float64 // the smallest font size, in pixels
	}
}

// layoutScript measures every visible chart, and finds texts that overlap or extend beyond their
// chart.
const layoutScript = `(() => {
  const charts = [...document.querySelectorAll('figure svg')].filter(s => getComputedStyle(s).display !== 'none').map(s => {
    const box = s.getBoundingClientRect();
    const texts = [...s.querySelectorAll('text')].filter(t => t.textContent.trim());
    const boxes = texts.map(t => { const b = t.getBoundingClientRect(); return {t: t.textContent, l: b.left, r: b.right, u: b.top + b.height*0.2, d: b.bottom - b.height*0.2}; });
    let overlap = '';
    boxes.forEach((a, i) => {
      if (a.l < box.left - 2 || a.r > box.right + 2 || a.d > box.bottom + 2) overlap = a.t + ' leaves the chart';
      for (const b of boxes.slice(0, i)) if (a.l < b.r - 0.5 && b.l < a.r - 0.5 && a.u < b.d && b.u < a.d) overlap = a.t + ' covers ' + b.t;
    });
    return {ID: s.parentElement.id, Left: box.left, Right: box.right, Width: box.width, Height: box.height,
      Shapes: s.querySelectorAll('path').length, Name: s.getAttribute('aria-label'), Overlap: overlap,
      Small: Math.min(...texts.map(t => parseFloat(getComputedStyle(t).fontSize) * box.width / s.viewBox.baseVal.width))};
  });
  const style = e => getComputedStyle(e);
  return {Background: style(document.body).backgroundColor, Ink: style(document.querySelector('figure svg text')).fill,
    Cell: style(document.querySelector('figure svg path[fill]')).fill, Overflow: document.documentElement.scrollWidth - window.innerWidth, Charts: charts};
})()`

// cutTablesScript returns the captions of the tables that are wider than the screen.
const cutTablesScript = `[...document.querySelectorAll('.scroll')].filter(e => e.scrollWidth > e.clientWidth).map(e => e.ariaLabel)`

// measureLayout sets the window width and the colour scheme, and measures the page.
func (b *reportBrowser) measureLayout(width int64, scheme string) pageLayout {
	b.SetViewport(width, 900, scheme)
	return browser.Eval[pageLayout](b.Browser, layoutScript)
}

// checkFirstScreen checks that the conclusion and its chart need no scrolling on a laptop.
func (b *reportBrowser) checkFirstScreen(t *testing.T, l pageLayout) {
	t.Helper()
	bottom := browser.Eval[float64](b.Browser, `document.querySelector('#conclusion').getBoundingClientRect().bottom + scrollY`)
	if bottom > 680 || l.Charts[0].ID != "chart-latency-staleness" {
		t.Errorf("the conclusion ends at %v px, and the first chart is %s", bottom, l.Charts[0].ID)
	}
}

// TestBrowser opens reports in a real browser, on wide and narrow screens and in both colour
// schemes. Every chart must be visible, fit the screen, and have an accessible name. Its texts must
// be readable and must not overlap.
func TestBrowser(t *testing.T) {
	b := reportBrowser{browser.Open(t)}
	for _, c := range []struct {
		name string
		run  *result.Run
	}{{"sample", sampleRun()}, {"faults", faultRun()}, {"large", largeRun()}, {"classic", classicRun()}} {
		b.openReport(t, c.run)
		b.SetViewport(1280, 900, "light")
		if height := browser.Eval[float64](b.Browser, `document.documentElement.scrollHeight`); len(c.run.Cells) <= 9 && height > 3*900 {
			t.Errorf("%s: the page is %v px long, which is more than three screens", c.name, height)
		}

		browser.Eval[[]bool](b.Browser, `[...document.querySelectorAll('details')].map(d => d.open = true)`)
		charts := len(allCharts(c.run))
		for _, width := range []int64{1280, 390} {
			looks := map[string]pageLayout{}
			for _, scheme := range []string{"light", "dark"} {
				l := b.measureLayout(width, scheme)
				looks[scheme] = l
				if len(l.Charts) != charts {
					t.Errorf("%s, %d px, %s: %d charts are shown, want %d", c.name, width, scheme, len(l.Charts), charts)
				}
				if l.Overflow > 0 {
					t.Errorf("%s, %d px, %s: the page is %v px wider than the screen", c.name, width, scheme, l.Overflow)
				}
				if cut := browser.Eval[[]string](b.Browser, cutTablesScript); width == 390 && len(cut) > 0 {
					t.Errorf("%s, %d px: the tables %q are cut off", c.name, width, cut)
				}
				for _, chart := range l.Charts {
					if chart.Left < 0 || chart.Right > float64(width) || chart.Width < 250 || chart.Height < 80 || chart.Shapes < 1 ||
						chart.Name == "" || chart.Overlap != "" || chart.Small < 8.5 {
						t.Errorf("%s, %d px, %s: chart is not as it should be: %+v", c.name, width, scheme, chart)
					}
				}
				if c.name == "classic" && width == 1280 {
					b.checkFirstScreen(t, l)
				}
				b.Screenshot(fmt.Sprintf("%s-%d-%s", c.name, width, scheme))
			}
			if l, d := looks["light"], looks["dark"]; l.Background == d.Background || l.Ink == d.Ink || l.Cell == d.Cell {
				t.Errorf("%s, %d px: light %s %s %s and dark %s %s %s do not differ", c.name, width, l.Background, l.Ink, l.Cell, d.Background, d.Ink, d.Cell)
			}
		}
	}
}
