package bench

import (
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

// describeConfigurations returns the name and the query strings of each configuration.
func describeConfigurations(cells []result.Levels) string {
	var out []string
	for _, l := range cells {
		get, put := QueryStrings(l)
		out = append(out, ConfigurationName(l)+" ["+get+"|"+put+"]")
	}
	return strings.Join(out, "; ")
}

func TestMatrix(t *testing.T) {
	for _, tc := range []struct {
		text string
		n    int
		want string
	}{
		{"default", 3, "N=3 default [|]"},
		{"r=1,w=1", 3, "N=3 R=1 W=1 [r=1|w=1]"},
		{" r=1,w=1\n\tr=2,w=3 ", 3, "N=3 R=1 W=1 [r=1|w=1]; N=3 R=2 W=3 [r=2|w=3]"},
		{"r=one,w=quorum", 3, "N=3 R=1 W=2 [r=1|w=2]"},
		{"r=quorum,w=all", 5, "N=5 R=3 W=5 [r=3|w=5]"},
		{"r=quorum,w=quorum", 4, "N=4 R=3 W=3 [r=3|w=3]"},
		{"r=2", 3, "N=3 R=2 [r=2|]"},
		{"dw=1", 3, "N=3 DW=1 [|dw=1]"},
		{"w=2,dw=1", 3, "N=3 W=2 DW=1 [|dw=1&w=2]"},
		{"w=2,dw=quorum", 3, "N=3 W=2 DW=2 [|dw=2&w=2]"},
		{"R=One, W=ALL,Sloppy=FALSE DEFAULT", 3, "N=3 R=1 W=3 strict [r=1&sloppy_quorum=false|sloppy_quorum=false&w=3]; N=3 default [|]"},
		{"classic", 3, "N=3 R=1 W=1 [r=1|w=1]; N=3 R=2 W=2 [r=2|w=2]; N=3 R=1 W=3 [r=1|w=3]; N=3 R=3 W=1 [r=3|w=1]"},
		{"Classic", 1, "N=1 R=1 W=1 [r=1|w=1]"},
		{"r=02,w=1", 3, "N=3 R=2 W=1 [r=2|w=1]"},
		{"r=1,pr=1,w=2,pw=0", 3, "N=3 R=1 W=2 PR=1 PW=0 [pr=1&r=1|pw=0&w=2]"},
		{"r=2,w=2,sloppy=false", 3, "N=3 R=2 W=2 strict [r=2&sloppy_quorum=false|sloppy_quorum=false&w=2]"},
		{"r=2,w=2,sloppy=true", 3, "N=3 R=2 W=2 [r=2|w=2]"},
		{"default sloppy=false", 3, "N=3 default [|]; N=3 default strict [sloppy_quorum=false|sloppy_quorum=false]"},
		{"r=1,w=1 r=5,w=1,n=5", 3, "N=3 R=1 W=1 [r=1|w=1]"},
		{"r=1,w=1 r=5,w=1,n=5", 5, "N=5 R=1 W=1 [r=1|w=1]; N=5 R=5 W=1 [r=5|w=1]"},
		{"n=5", 3, ""},
		{"all", 1, "N=1 R=1 W=1 [r=1|w=1]"},
		{"all", 2, "N=2 R=1 W=1 [r=1|w=1]; N=2 R=1 W=2 [r=1|w=2]; N=2 R=2 W=1 [r=2|w=1]; N=2 R=2 W=2 [r=2|w=2]"},
	} {
		m, err := ParseMatrix(tc.text)
		if err != nil {
			t.Errorf("%q: %v", tc.text, err)
			continue
		}
		if cells, err := m.Configurations(tc.n); err != nil || describeConfigurations(cells) != tc.want {
			t.Errorf("%q for n=%d:\n got %s, %v\nwant %s", tc.text, tc.n, describeConfigurations(cells), err, tc.want)
		}
	}
}

func TestMatrixErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                          "is empty",
		" \t":                       "is empty",
		"r":                         `"r" is not of the form name=value`,
		"r=1,,w=1":                  `"" is not of the form`,
		"r=":                        "r=: use a number from 1 to 16, one, quorum or all",
		"r=0":                       "r=0: use a number from 1",
		"w=0":                       "w=0: use a number from 1",
		"dw=0":                      "dw=0: use a number from 1",
		"pr=-1":                     "pr=-1: use a number from 0",
		"r=17":                      "r=17: use a number",
		"r=1.5":                     "r=1.5: use a number",
		"r=default":                 "r=default: use a number",
		"r=1,r=2":                   "r is given twice",
		"x=1":                       `"x" is not a known name`,
		"sloppy=no":                 "sloppy=no: use true or false",
		"n=0":                       "n=0: use a number from 1 to 16",
		"n=99999999999999999999":    "use a number from 1 to 16",
		"r=4 w=9":                   "", // parses, but Configurations rejects it below
		strings.Repeat("r=1 ", 300): "has 300 configurations; the limit is 256",
		"r=1,x=2 y=3":               `--matrix "y=3"`,
	} {
		_, err := ParseMatrix(text)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %s", text, err, want)
		}
	}
	for text, want := range map[string]string{
		"r=4 w=9":                     `--matrix "r=4": R=4 is above N=3`,
		"r=2,w=2 r=quorum,w=quorum":   "N=3 R=2 W=2 is listed twice",
		"all r=1,w=1":                 "N=3 R=1 W=1 is listed twice",
		"default default":             "N=3 default is listed twice",
		"r=1,w=2,dw=2 r=1,w=2 pr=4":   "PR=4 is above N=3",
		"r=1,w=1,n=3 r=1,w=1":         "is listed twice",
		"r=1,w=1 r=1,w=1,sloppy=true": "is listed twice",
	} {
		m, err := ParseMatrix(text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		if cells, err := m.Configurations(3); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %s, %v, want %s", text, describeConfigurations(cells), err, want)
		}
	}
}

func TestListsAndKindsOfQuorum(t *testing.T) {
	list := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == ',' }) }
	for _, tc := range []struct {
		r, w, quorums, matrix string
		addStrict             bool
		want                  string // the names for N=3 without that prefix, or a part of the error
	}{
		{r: "1,2", w: "1,3", want: "R=1 W=1; R=1 W=3; R=2 W=1; R=2 W=3"},
		{w: "1,2,3", want: "R=2 W=1; R=2 W=2; R=2 W=3"},
		{r: "One, QUORUM,2,all", want: "R=1 W=2; R=2 W=2; R=3 W=2"},
		{r: "2", w: "2", quorums: "Strict", want: "R=2 W=2 strict"},
		{r: "1,2", w: "2", quorums: "sloppy,strict,sloppy", want: "R=1 W=2; R=1 W=2 strict; R=2 W=2; R=2 W=2 strict"},
		{r: "1,2", w: "2", addStrict: true, want: "R=1 W=2; R=2 W=2; R=2 W=2 strict"},
		{matrix: "r=1,sloppy=true r=2", quorums: "strict", want: "R=1; R=2 strict"},
		{r: "4", w: "1,2", want: "bench: --r: R=4 is above N=3, the number of replicas"},
		{r: "1", w: "0", want: `bench: --w "0": use a number from 1 to 16, one, quorum or all; r and w also accept local_quorum and each_quorum`},
		{r: "2", quorums: "loose", want: `bench: --quorum "loose": use sloppy, strict, or both separated by a comma`},
		{r: "2", matrix: "all", want: "bench: --matrix cannot be combined with --r or --w; use one way to name the configurations"},
	} {
		m, err := Config{R: list(tc.r), W: list(tc.w), Quorums: list(tc.quorums), Matrix: tc.matrix, AddStrict: tc.addStrict}.buildMatrix()
		var cells []result.Levels
		if err == nil {
			cells, err = m.Configurations(3)
		}
		var names []string
		for _, l := range cells {
			names = append(names, strings.TrimPrefix(ConfigurationName(l), "N=3 "))
		}
		got := strings.Join(names, "; ")
		if err != nil {
			got = err.Error()
		}
		if got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

// Every matrix that parses must give valid configurations: each quorum is a number from 0 to n, the
// names are unique, and formatting and parsing the configurations again gives the same result.
func FuzzMatrix(f *testing.F) {
	for _, seed := range []string{"all", "default", "r=1,w=1 r=2,w=2", "r=quorum,w=all,pr=1,pw=0,dw=1,sloppy=false,n=5", "r=01,w=1", "r=,=", "all n=2"} {
		f.Add(seed, 3)
	}
	f.Fuzz(func(t *testing.T, text string, n int) {
		n = 1 + int(uint(n)%MaxN)
		m, err := ParseMatrix(text)
		if err != nil {
			return
		}
		cells, err := m.Configurations(n)
		if err != nil {
			return
		}
		names := map[string]bool{}
		var again []string
		for _, l := range cells {
			if names[ConfigurationName(l)] {
				t.Errorf("%q: two configurations are named %s", text, ConfigurationName(l))
			}
			names[ConfigurationName(l)] = true
			word := []string{"sloppy=" + strconv.FormatBool(l.Sloppy)}
			for _, field := range quorumParams(&l) {
				if *field.value == "" {
					continue
				}
				if v, err := strconv.Atoi(*field.value); err != nil || v < 0 || v > n || strconv.Itoa(v) != *field.value {
					t.Errorf("%q: %s=%s for n=%d", text, field.name, *field.value, n)
				}
				word = append(word, field.name+"="+*field.value)
			}
			again = append(again, strings.Join(word, ","))
		}
		if len(again) == 0 {
			return
		}
		second, err := ParseMatrix(strings.Join(again, " "))
		if err != nil && len(again) <= MaxConfigurations {
			t.Fatalf("%q became %q: %v", text, again, err)
		}
		if same, err := second.Configurations(n); len(again) <= MaxConfigurations && (err != nil || describeConfigurations(same) != describeConfigurations(cells)) {
			t.Errorf("%q: %s, then %s, %v", text, describeConfigurations(cells), describeConfigurations(same), err)
		}
	})
}
