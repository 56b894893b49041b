//go:build browser

package api

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// storeMediaScript stores ten minutes of silence, and a short video that the browser records from a canvas.
const storeMediaScript = `(async () => {
  const put = (key, type, parts) => fetch("/v1/buckets/media/keys/" + key, { method: "PUT", body: new Blob(parts, { type }) });
  const samples = new Uint8Array(600 * 8000).fill(128), words = (...list) => new Uint32Array(list);
  await put("audio", "audio/wav",
    ["RIFF", words(36 + samples.length), "WAVEfmt ", words(16, 0x10001, 8000, 8000, 0x80001), "data", words(samples.length), samples]);

  const canvas = document.createElement("canvas"), pen = canvas.getContext("2d"), parts = [];
  const recorder = new MediaRecorder(canvas.captureStream(), { mimeType: "video/webm;codecs=vp8" });
  const painter = setInterval(() => pen.fillRect(Math.random() * 300, Math.random() * 150, 9, 9), 40);
  recorder.ondataavailable = ({ data }) => data.size && parts.push(data) === 8 && recorder.stop();
  recorder.start(100);
  await new Promise((resolve) => recorder.onstop = resolve);
  clearInterval(painter);
  await put("video", recorder.mimeType || "video/webm", parts);
  window.isStored = true;
})(), true`

func TestLargeValuesInABrowser(t *testing.T) {
	t.Parallel()
	b := browser.Open(t)
	node := lab.StartCluster(t, 1)[0]
	p := &console{Browser: b, t: t, baseURL: "http://" + node.HTTP}
	p.checkLargeValuesInConsole(node)
	p.checkMediaPlays()
	p.checkDocumentsStayInert(node)
}

func (p *console) checkLargeValuesInConsole(node *e2e.Node) {
	p.mustPut(node.HTTP, "/buckets/media/keys/large", "small")
	p.Navigate(p.baseURL+"/ui/", "header nav")
	p.click("Data")
	p.click("media")
	p.setField(".settings [data-key=max_value_bytes]", "8000000")
	p.confirm()
	p.awaitText("The change has been saved")

	p.mustPut(node.HTTP, "/buckets/media/keys/large", strings.Repeat("\xfe", 8_000_000))
	p.mustPut(node.HTTP, "/buckets/media/keys/large", strings.Repeat("long ", 1_600_000))
	p.click("large")
	p.awaitTextIn(".values", "small", "fe fe", "long long")
}

func (p *console) checkMediaPlays() {
	browser.Eval[bool](p.Browser, storeMediaScript)
	p.WaitUntil("the uploads", "window.isStored", e2e.ShortTimeout)

	const player = `document.querySelector("video")`
	for key, position := range map[string]float64{"audio": 590, "video": 0.2} {
		for range 2 { // The second visit revalidates the browser's copy.
			p.Navigate(p.baseURL+"/ping", "body")
			p.Navigate(p.baseURL+"/v1/buckets/media/keys/"+key, "video")
			p.WaitUntil("a seekable "+key, fmt.Sprintf("%s.seekable.end(0) > %v", player, position), e2e.ShortTimeout)
			browser.Eval[bool](p.Browser, fmt.Sprintf("Object.assign(%s, { muted: true, currentTime: %v }).play(), true", player, position))
			p.WaitUntil("the playing "+key, fmt.Sprintf("%s.currentTime > %v", player, position+0.05), e2e.ShortTimeout)
		}
	}
}

func (p *console) checkDocumentsStayInert(node *e2e.Node) {
	const script = `<script>document.documentElement.setAttribute("ran", "")</script>`
	documents := []string{`<html xmlns="http://www.w3.org/1999/xhtml">` + script + "</html>", `<svg xmlns="http://www.w3.org/2000/svg">` + script + "</svg>"}
	for i, contentType := range []string{"text/html", "image/svg+xml", "video/webm", "audio/wav", "video/webm;,text/html", "text/html; x=video/webm"} {
		for j, document := range documents {
			path := fmt.Sprintf("/v1/buckets/media/keys/%d-%d", i, j)
			p.mustPut(node.HTTP, path, document, "Content-Type", contentType)
			p.Navigate(p.baseURL+path, ":root")
			if browser.Eval[bool](p.Browser, `document.documentElement.hasAttribute("ran")`) {
				p.t.Errorf("the script of %s ran with the type %s", document, contentType)
			}
		}
	}
}
