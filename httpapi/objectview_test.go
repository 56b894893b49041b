package httpapi

import (
	"net/http"
	"testing"
	"time"
)

func TestHTTPDate(t *testing.T) {
	for at := time.Unix(0, 0).UTC(); at.Year() < 11000; at = at.Add(9001*time.Hour + 67*time.Second) {
		if got, want := httpDate(at), at.Format(http.TimeFormat); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}
