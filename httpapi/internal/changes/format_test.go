package changes

import "testing"

func TestNegotiateFormat(t *testing.T) {
	for accept, want := range map[string]*format{
		"": jsonLines, "*/*": jsonLines, "text/*": jsonLines, "application/json": jsonLines,
		"text/event-stream": eventStream, "Text/Event-Stream, */*": eventStream,
		"text/event-stream;q=0": jsonLines, "application/x-ndjson, text/event-stream;q=0.5": jsonLines,
	} {
		if got := negotiateFormat(accept); got != want {
			t.Errorf("Accept: %s selects %s", accept, got.contentType)
		}
	}
}
