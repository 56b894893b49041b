// Package clientoptions tests every pair of the Go client's options against real clusters.
package clientoptions

import (
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }

func textValue(text string) client.Value {
	return client.Value{ContentType: "text/plain", Body: []byte(text)}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
