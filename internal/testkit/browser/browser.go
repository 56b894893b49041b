//go:build browser

// Package browser lets tests drive web pages, such as the web console and the benchmark report, in
// headless Chromium. It records the errors that a page reports and the URLs that it requests. The
// driver takes long to compile, so this package and the tests that use it have the build tag "browser", which "make check" sets.
//
// Call [Open] to get a [Browser], which is one tab. The browser is closed when the test ends. Its
// methods return no errors, and fail the test instead.
package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// ScreenshotDirEnv is the environment variable that names the directory in which Screenshot saves
// its files.
const ScreenshotDirEnv = "CARTWHEEL_SHOTS"

// Browser is one tab of a Chromium process that belongs to one test.
type Browser struct {
	t        testing.TB
	ctx      context.Context
	mu       sync.Mutex
	problems []string
	requests []string
}

// FindChromium returns the path of Chromium, and skips the test if Chromium is not installed. It
// prefers the headless shell, which has the same rendering engine and needs half the CPU time.
func FindChromium(t testing.TB) string {
	t.Helper()
	for _, name := range []string{"chromium-headless-shell", "chromium"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("this test needs the program chromium")
	return ""
}

// Open starts a browser, which is closed when the test ends or after five minutes. It skips the
// test if Chromium is not installed.
func Open(t testing.TB) *Browser {
	t.Helper()
	// Without the option UserDataDir, chromedp creates the profile directory itself, and kills all
	// processes that still use the directory before it removes the directory.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(FindChromium(t)), chromedp.NoSandbox)
	for _, flag := range []string{"disable-gpu", "disable-component-update", "hide-scrollbars"} {
		options = append(options, chromedp.Flag(flag, true))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	b := &Browser{t: t}
	ctx, closeTab := chromedp.NewContext(ctx, chromedp.WithListener(b.recordEvent))
	t.Cleanup(closeTab)
	b.ctx = ctx
	if _, err := chromedp.Call(b.ctx, network.Enable, network.EnableParams{}); err != nil {
		t.Fatal(err)
	}
	if _, err := chromedp.Call(b.ctx, log.Enable, cdp.Empty{}); err != nil {
		t.Fatal(err)
	}
	return b
}

// recordEvent records console messages, exceptions, log entries and network requests for
// DrainEvents.
func (b *Browser) recordEvent(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventConsoleAPICalled:
		b.problems = append(b.problems, fmt.Sprintf("console: %s", e.Type))
	case *runtime.EventExceptionThrown:
		text := e.ExceptionDetails.Text
		if e.ExceptionDetails.Exception != nil {
			text += " " + e.ExceptionDetails.Exception.Description
		}
		b.problems = append(b.problems, "exception: "+text)
	case *log.EventEntryAdded:
		b.problems = append(b.problems, fmt.Sprintf("%s: %s %s", e.Entry.Source, e.Entry.Text, e.Entry.URL))
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(e.Request.URL, "data:") {
			b.requests = append(b.requests, e.Request.URL)
		}
	}
}

// DrainEvents returns the events since the last call. problems lists the console messages, uncaught
// exceptions and browser log entries, and requests lists the requested URLs.
func (b *Browser) DrainEvents() (problems, requests []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	problems, requests = b.problems, b.requests
	b.problems, b.requests = nil, nil
	return problems, requests
}

// Navigate opens url and waits until an element matches the CSS selector.
func (b *Browser) Navigate(url, selector string) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, chromedp.Navigate(url), chromedp.WaitReady(chromedp.CSS(selector))); err != nil {
		b.t.Fatalf("open %s: %v", url, err)
	}
}

// SetViewport sets the size of the window and the preferred colour scheme, which is "light" or
// "dark".
func (b *Browser) SetViewport(width, height int64, scheme string) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, chromedp.EmulateViewport(width, height)); err != nil {
		b.t.Fatal(err)
	}
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
		b.t.Fatal(err)
	}
}

// PressEnter presses the Enter key, which activates the control that has the focus.
func (b *Browser) PressEnter() {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, chromedp.KeyEvent("\r")); err != nil {
		b.t.Fatal(err)
	}
}

// Eval evaluates a JavaScript expression in the current page and returns its value.
func Eval[T any](b *Browser, script string) T {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](script))
	if err != nil {
		b.t.Fatalf("%.80s: %v", script, err)
	}
	return v
}

// WaitUntil polls a JavaScript expression until it is true, and fails the test after the timeout.
// An exception counts as false, because the elements that the script needs may not exist yet. So does a
// navigation during the check. what describes the condition in the failure message.
func (b *Browser) WaitUntil(what, script string, timeout time.Duration) {
	b.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(timeout); time.Now().Before(end); <-tick.C {
		isTrue, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool]("(() => { try { return !!("+script+") } catch { return false } })()"))
		hasNavigated := err != nil && strings.Contains(err.Error(), "Inspected target navigated")
		if err != nil && !hasNavigated {
			b.t.Fatalf("waiting for %s: %v", what, err)
		}
		if isTrue {
			return
		}
	}
	b.t.Fatalf("waiting for %s: timed out after %v; page text: %.2000s", what, timeout, Eval[string](b, "document.body.innerText"))
}

// Screenshot saves an image of the whole page as name.png in the directory that [ScreenshotDirEnv]
// names. It does nothing if that variable is not set.
func (b *Browser) Screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv(ScreenshotDirEnv)
	if dir == "" {
		return
	}
	picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), picture, 0o644)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}
