package keyops

import (
	"errors"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/vclock"
)

func TestIsMissingValue(t *testing.T) {
	const form = "application/x-www-form-urlencoded"
	for _, test := range []struct {
		declaredType, value string
		want                bool
	}{
		{"", "", true}, {form, "", true}, {"application/json", "", true}, {"Application/LD+JSON ; charset=utf-8", " \n", true},
		{"", "\n", true}, {form, " ", true}, {"text/plain", "\n", false}, {"application/json", " 0", false}, {"text/plain", "", false},
	} {
		if got := IsMissingValue(test.declaredType, []byte(test.value)); got != test.want {
			t.Errorf("IsMissingValue(%q, %q) = %t, want %t", test.declaredType, test.value, got, test.want)
		}
	}
}

func TestOnlyCompressedJSONWithoutTermsEscapesTheIndexes(t *testing.T) {
	f := newFixture(t, "default")
	put := func(contentType string, meta ...vclock.Pair) *testOp {
		return f.op(Put, "1", func(o *testOp) { o.ContentType, o.Meta = contentType, meta })
	}
	gzip := vclock.Pair{Name: MetaCoding, Value: "gzip"}
	put("application/json", gzip).wantSuccess()

	change, err := props.ParseChange("default", "b", []byte(`{"props":{"indexes":{"plan_bin":"/plan"}}}`))
	if err := errors.Join(err, f.Apply(t.Context(), change)); err != nil {
		t.Fatal(err)
	}

	put("application/json", gzip).wantCode(UnsupportedEncoding)
	put("application/json", vclock.Pair{Name: MetaUser + "a", Value: "b"}).wantSuccess()
	put("application/json", vclock.Pair{Name: MetaCoding, Value: "Identity"}).wantSuccess()
	put("application/json", gzip, vclock.Pair{Name: MetaIndex + "team_bin", Value: "red"}).wantCode(UnsupportedEncoding)
	put("application/json", gzip, vclock.Pair{Name: MetaIndex + "plan_bin", Value: "pro"}).wantSuccess()
	put("image/svg+xml", gzip).wantSuccess()
}
