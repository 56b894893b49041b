package e2e

import (
	"strings"
	"testing"
)

const fence = "```"

func TestSessionReportsMismatches(t *testing.T) {
	t.Parallel()
	s, err := ParseSession(`# Doc
` + fence + `sh
curl http://127.0.0.1:8098/not/part/of/it
` + fence + `
` + fence + `sh session
curl -s http://127.0.0.1:8098/ping; V=kept
# => OK
# => not that
` + fence + `
` + fence + `sh session
echo "$V" $(printf '8%s' 118) http 127[.]0[.]0[.]1:8118 localhost:8109
# => kept 8118
cartwheel put b k v
bin/cartwheel get b \
	k
# => v
cartwheel get b missing
# => never reached
` + fence + `
`)
	if err != nil {
		t.Fatal(err)
	}
	if len(s) != 4 || s[0].Line != 6 || s[3].Line != 17 {
		t.Fatalf("parsed %+v", s)
	}
	if moved := s.WithBasePort(20000)[1].Commands; !strings.Contains(moved, "127[.]0[.]0[.]1:20020 localhost:20011") {
		t.Errorf("with other ports: %s", moved)
	}
	problems := lab.RunSession(t, s)
	if len(problems) != 2 || !strings.Contains(problems[0], `line 6: the output has no "not that"`) ||
		!strings.Contains(problems[1], "line 17: the command failed") || !strings.Contains(problems[1], "not found") {
		t.Errorf("problems: %q", problems)
	}
}

func TestParseSessionRejectsInvalidDocuments(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "```sh\nls\n```\n", "```sh session\nls\n", "```sh session\n# => x\n```\n", "```sh session\nls\n# =>\n```\n",
	} {
		if s, err := ParseSession(text); err == nil {
			t.Errorf("%q: %+v, want an error", text, s)
		}
	}
}

func TestParseAndCheckConsole(t *testing.T) {
	t.Parallel()
	s, err := ParseConsole("# Doc\n" + fence + "console\n$ curl a http://127.0.0.1:8118/ \\\n    -d b\nHTTP/1.1 200 OK\nETag: \"...\"\n\nx.y\n$ quiet\n" + fence + "\ntext\n" + fence + "json\n$ no\n" + fence + "\n")
	if err != nil {
		t.Fatal(err)
	}
	if len(s) != 2 || s[0].Line != 3 || s[0].Commands != "curl a http://127.0.0.1:8118/ \\\n    -d b\n" || len(s[0].WantLines) != 3 || s[1].Commands != "quiet\n" {
		t.Fatalf("parsed %+v", s)
	}
	for printed, wantProblem := range map[string]string{
		"HTTP/1.1 200 OK\r\nDate: now\r\nETag: \"q\"\r\n\r\nx.y": "",
		"ETag: \"q\"\nHTTP/1.1 200 OK\nx.y":                      `no line "ETag`,
		"HTTP/1.1 200 OK\nETag: \"q\"\nxzy":                      `no line "x.y"`,
		"HTTP/1.1 200 OK\nETag: \"q\"\nx.yz":                     `no line "x.y"`,
		"HTTP/1.1 404 Not Found\n":                               `no line "HTTP/1.1 200 OK"`,
	} {
		problems := strings.Join(s.Check(printed+"\n"+stepMarker+"0\n\n"+stepMarker+"1\n"), "\n")
		if (problems == "") != (wantProblem == "") || !strings.Contains(problems, wantProblem) {
			t.Errorf("%q: problems %q, want %q", printed, problems, wantProblem)
		}
	}
	moved := Session{{Commands: "x\n", WantLines: []string{"at 127.0.0.1:8119"}}}.WithBasePort(20000)
	if moved[0].WantLines[0] != "at 127.0.0.1:20021" {
		t.Errorf("with other ports it shows %q", moved[0].WantLines[0])
	}
	for _, text := range []string{"", fence + "console\n$ ls\n", fence + "console\nls\n" + fence + "\n"} {
		if s, err := ParseConsole(text); err == nil {
			t.Errorf("%q: %+v, want an error", text, s)
		}
	}
}
