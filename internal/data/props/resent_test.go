package props

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestStoredMisspellingIsAcceptedOnlyWithAllOtherProperties(t *testing.T) {
	stored := Change{key: newKey("", "b"), values: map[string]json.RawMessage{"alow_mult": []byte("true"), "owner": []byte("1")}}
	shown := newSet(Defaults{N: 3}).Preview(stored).JSON("", "b")

	for _, body := range []string{`{"alow_mult":true}`, `{"props":{"alow_mult":true,"w":2}}`} {
		if err := CheckResent([]byte(body), shown); err == nil || !strings.Contains(err.Error(), "did you mean allow_mult?") {
			t.Errorf("%s has the error %v", body, err)
		}
	}
	for _, body := range [][]byte{mustMarshal(shown), mustMarshal(map[string]any{"props": shown}), []byte(`{"owner":1}`)} {
		if err := CheckResent(body, shown); err != nil {
			t.Errorf("%s has the error %v", body, err)
		}
	}
}
