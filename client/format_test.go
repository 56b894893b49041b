package client

import (
	"fmt"
	"strings"
	"testing"
)

func TestPrintedClientHasNoToken(t *testing.T) {
	c, err := New(Config{Endpoints: []string{"http://127.0.0.1:1"}, Token: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		text := fmt.Sprintf(verb, c)
		if strings.Contains(text, "secret") || !strings.Contains(text, "127.0.0.1:1") {
			t.Errorf("%s prints %s", verb, text)
		}
	}
}
