package terms

import (
	"bytes"
	"encoding/json"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"cartwheel/internal/base/jsonsyntax"
)

func TestEncodingFormat(t *testing.T) {
	for _, c := range []struct {
		kind       Kind
		text, want string
	}{
		{Binary, "a\x00", "a\x00\xff\x00\x01"}, {Integer, "-0", "\x02\x00\x01"},
		{Integer, "0120", "\x03\x80\x80\x80\x8312\x00\x01"}, {Number, "-0.1", "\x01\x7f\x7f\x7f\x7f\xce\xff\x00\x01"},
	} {
		if term, _ := Parse(c.kind, c.text); term.Encode() != c.want {
			t.Errorf("%q is encoded as %q", c.text, term.Encode())
		}
	}
}

// checkOrder checks the entries of two terms against the order that an oracle gives them.
func checkOrder(t *testing.T, kind Kind, a, b Term, key string, want int) {
	if decoded, ok := Decode(kind, a.Encode()); ok == a.IsLong() || ok && decoded != a {
		t.Errorf("%q is decoded as %q, %v", a, decoded, ok)
	}
	entry := a.Encode() + key
	if encoded, rest, ok := Split(entry); !ok || encoded != a.Encode() || rest != key {
		t.Errorf("%q is split into %q and %q", entry, encoded, rest)
	}
	if a.Compare(b) != want || (a == b) != (want == 0) || !(a.IsLong() && b.IsLong()) && strings.Compare(entry, b.Encode()+key) != want {
		t.Errorf("%q and %q do not compare as %d", a, b, want)
	}
	if from, to := Bounds(a, b); want <= 0 && (entry < from || entry >= to || b.Encode()+key < from || b.Encode()+key >= to) {
		t.Errorf("the bounds of %q and %q exclude one of them", a, b)
	}
}

func TestHashOfALongTermIsNotTakenForTheEndOfATerm(t *testing.T) {
	encoded := strings.Repeat("x", maxEncodedBytes) + "\x00\x02" + "hashed\x00\x01"
	if term, ok := Decode(Binary, encoded); ok {
		t.Errorf("a long term is decoded as %q", term)
	}
}

func FuzzBinaryOrder(f *testing.F) {
	long := strings.Repeat("x", maxEncodedBytes)
	for _, pair := range [][2]string{{"", "\x00"}, {"a", "a\x00\x01"}, {"a\x00", "a\x01"}, {"\x00\x01\x00\x02\x00\xff", ""},
		{long, long + "\x00"}, {long + "a", long + "b"}} {
		f.Add(pair[0], pair[1], "\xff\x00k")
	}
	f.Fuzz(func(t *testing.T, x, y, key string) {
		a, _ := Parse(Binary, x)
		b, _ := Parse(Binary, y)
		checkOrder(t, Binary, a, b, key, strings.Compare(x, y))
	})
}

func FuzzNumberOrder(f *testing.F) {
	numbers := []string{"-1e999", "-10", "-0.12", "-0.1", "-0", "0.0", "1e-128", "0.1", "+007", "7.0", "1E2", "18446744073709551617"}
	for _, x := range numbers {
		for _, y := range numbers {
			f.Add(x, y)
		}
	}
	f.Fuzz(func(t *testing.T, x, y string) {
		a, isA := Parse(Number, x)
		b, isB := Parse(Number, y)
		if !isA || !isB {
			return // Most random texts are not numbers.
		}
		rat := func(s string) *big.Rat { r, _ := new(big.Rat).SetString(s); return r }
		if rat(x).Cmp(rat(a.String())) != 0 {
			t.Errorf("%s is shown as %s", x, a)
		}
		checkOrder(t, Number, a, b, "k", rat(x).Cmp(rat(y)))
	})
}

// referenceTerms extracts the terms of a declaration with a single pointer from a decoded value.
func referenceTerms(v any, d Declaration) (found []string) {
	steps, _ := parsePointer(d.Pointers[0])
	for _, step := range steps {
		members, _ := v.(map[string]any)
		elements, _ := v.([]any)
		v = members[step]
		if i, err := strconv.Atoi(step); err == nil && i < len(elements) {
			v = elements[i]
		}
	}
	list, isList := v.([]any)
	if !isList {
		list = []any{v}
	}
	kind, _ := KindOf(d.Field)
	for _, element := range list {
		if s, ok := element.(string); ok && kind == Binary {
			found = append(found, s)
		} else if n, ok := element.(json.Number); ok && kind != Binary {
			if t, ok := Parse(Number, n.String()); ok && (kind == Number || !strings.Contains(t.String(), ".")) {
				found = append(found, t.String())
			}
		}
	}
	return found
}

func FuzzExtract(f *testing.F) {
	for _, seed := range []string{
		``, `"x"`, `12`, ` { "a" : [ "x" , 1.5 , 2e1 , [ "y" ] ] } `, `{"a":{"b":"old"},"a":{"c":1}}`, `{"\u0061":{"b":"\n\ud800"}}`,
		`{"a":"x"} 1`, `{"a":"x",}`, `{"a":"x"`, `{"a":"x"]`, `["x",`, `{"a":[0,"s"],"/~":3}`, `{1:2}`, "\ufeff" + `{"a":"x"}`,
		`{"a":"x","z":` + strings.Repeat("[", 9999) + strings.Repeat("]", 9999) + `}`,
	} {
		f.Add([]byte(seed))
	}
	var declarations []Declaration
	for _, pointer := range []string{"", "/a", "/a/b", "/a/1", "/~1~0"} {
		for _, field := range []string{"f_bin", "f_int", "f_num"} {
			declarations = append(declarations, Declaration{field, []string{pointer}})
		}
	}
	e := NewExtractor(declarations)
	f.Fuzz(func(t *testing.T, value []byte) {
		original, got := bytes.Clone(value), make([][]string, len(declarations))
		e.Extract(value, func(i int, term Term) { got[i] = append(got[i], term.String()) })
		if !bytes.Equal(value, original) {
			t.Fatal("the value was modified")
		}
		if !utf8.Valid(value) || jsonsyntax.IsDeeperThan(trimValue(value), jsonsyntax.MaxDepth) {
			return // The libraries may replace invalid bytes differently, and encoding/json limits the depth.
		}
		var decoded any
		if value = bytes.TrimPrefix(value, []byte("\ufeff")); json.Valid(value) {
			d := json.NewDecoder(bytes.NewReader(value))
			d.UseNumber()
			if err := d.Decode(&decoded); err != nil {
				t.Fatal(err)
			}
		}
		for i, d := range declarations {
			if want := referenceTerms(decoded, d); !slices.Equal(got[i], want) {
				t.Errorf("%v: got %q, want %q", d, got[i], want)
			}
		}
	})
}

func TestNestingHidesNoTerm(t *testing.T) {
	e := NewExtractor([]Declaration{{Field: "f_bin", Pointers: []string{"/a/b"}}})
	deep := strings.Repeat("[", 100_000) + strings.Repeat("]", 100_000)
	for value, want := range map[string]string{
		`{"z":` + deep + `,"a":{"b":"x"}}`:     "x",
		`{"a":{"b":["x",` + deep + `,"y"]}}`:   "xy",
		`{"a":{"b":"x"},"z":` + deep[1:] + `}`: "",
	} {
		got := ""
		e.Extract([]byte(value), func(_ int, term Term) { got += term.String() })
		if got != want {
			t.Errorf("%.20s has the terms %q, want %q", value, got, want)
		}
	}
}

func TestDeclarations(t *testing.T) {
	list, err := ParseDeclarations(`{"B_bin":["/x","/y"],"a_int":["/z"]}`)
	if got := string(EncodeDeclarations(list)); err != nil || got != `{"a_int":"/z","b_bin":["/x","/y"]}` {
		t.Fatalf("got %s, %v", got, err)
	}
	for value, want := range map[string]string{`{"y":"2","x":"1"}`: "1|2", `{"x":"1","y":2}`: ""} {
		got := ""
		if NewExtractor(list).Extract([]byte(value), func(_ int, term Term) { got += term.String() }); got != want {
			t.Errorf("%s has the term %q", value, got)
		}
	}
	for text, want := range map[string]string{
		`[]`: "must be an object", `{"a":"/a"}`: "must end in", `{"a b_bin":"/a"}`: "ASCII", `{"a_bin":"a"}`: "slash", `{"a_bin":"/~2"}`: "tilde",
		`{"a_bin":[]}`: "1 to 8", `{"a_int":["/a","/b"]}`: "joins", `{"a_bin":1}`: "JSON Pointer", `{"a_bin":"","A_bin":""}`: "twice",
	} {
		if _, err := ParseDeclarations(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", text, err, want)
		}
	}
}

func TestDifferentPartsGiveDifferentTerms(t *testing.T) {
	e := NewExtractor([]Declaration{{Field: "f_bin", Pointers: []string{"/0", "/1"}}})
	for value, want := range map[string]string{
		`["a|b","c"]`:      `a\7Cb|c`,
		`["a","b|c"]`:      `a|b|c`,
		`["a\u007cb","c"]`: `a\7Cb|c`,
		`["a\\7Cb","c"]`:   `a\5C7Cb|c`,
		`["a\\5C7Cb","c"]`: `a\5C5C7Cb|c`,
		`["a\\b","c"]`:     `a\b|c`,
	} {
		var got string
		e.Extract([]byte(value), func(_ int, term Term) { got = term.String() })
		if got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}
