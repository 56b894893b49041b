package httpapi

import "fmt"

const (
	warningHeader = "X-Cartwheel-Warning"
	// maxWarningBytes bounds the header. Proxies reject responses whose headers exceed a few KiB.
	maxWarningBytes = 1024
	// maxQuotedBytes bounds how much of a client's text a warning repeats.
	maxQuotedBytes = 40
)

// warn adds a sentence to the warning header of the response. It must be called before the response begins. The
// sentence must be printable ASCII, so pass any text from the client through quoteInput. A sentence that would make
// the header longer than maxWarningBytes is dropped.
func (x *exchange) warn(sentence string) {
	h := x.Header()
	if earlier := h[warningHeader]; len(earlier) > 0 {
		sentence = earlier[0] + " " + sentence
	}
	if len(sentence) <= maxWarningBytes {
		h[warningHeader] = []string{sentence}
	}
}

// quoteInput returns the beginning of a client's text as a quoted string of printable ASCII.
func quoteInput(text string) string {
	if len(text) > maxQuotedBytes {
		text = text[:maxQuotedBytes] + "..."
	}
	return fmt.Sprintf("%+q", text)
}
