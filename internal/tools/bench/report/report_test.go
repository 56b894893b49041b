package report

import (
	"bytes"
	"errors"
	"image/png"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"

	"golang.org/x/net/html"
)

func renderPage(t testing.TB, run *result.Run) string {
	t.Helper()
	var b bytes.Buffer
	if err := HTML(&b, run); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// markupProblems returns the problems in a page's markup: badly nested elements, elements that the
// report never generates, attributes that load or run something, and duplicate ids.
func markupProblems(page string) (problems []string) {
	void := []string{"meta", "link", "br"}
	ours := append(void, strings.Fields(`html head title style body header main section footer h1 h2 p pre dl div dt dd details summary figure svg
		ul li code path text table caption thead tbody tr th td`)...)
	var open, ids []string
	z := html.NewTokenizer(strings.NewReader(page))
	for {
		switch z.Next() {
		case html.ErrorToken:
			return append(problems, open...)
		case html.StartTagToken, html.SelfClosingTagToken:
			token := z.Token()
			if !slices.Contains(ours, token.Data) {
				problems = append(problems, "element "+token.Data)
			}
			for _, a := range token.Attr {
				twice := a.Key == "id" && slices.Contains(ids, a.Val)
				if a.Key == "id" {
					ids = append(ids, a.Val)
				}
				if twice || strings.HasPrefix(a.Key, "on") || a.Key == "src" || strings.HasSuffix(a.Key, "href") && a.Val != "data:," || strings.Contains(a.Val, "url(") {
					problems = append(problems, token.Data+" has "+a.Key+"="+a.Val)
				}
			}
			if token.Type == html.StartTagToken && !slices.Contains(void, token.Data) {
				open = append(open, token.Data)
			}
		case html.EndTagToken:
			name := z.Token().Data
			if len(open) == 0 || open[len(open)-1] != name {
				return append(problems, name+" closes "+strings.Join(open, " "))
			}
			open = open[:len(open)-1]
		}
	}
}

func TestPage(t *testing.T) {
	unsampled := classicRun()
	unsampled.Cells[0].Staleness = &result.Staleness{Versions: make([]result.VersionLag, 11)}
	unsampled.Cells[0].StaleReads = &result.StaleReads{}
	open := sampleRun()
	open.Load.Rate = 5000
	few := sampleRun()
	few.Cells = few.Cells[:2]
	for i := range few.Cells {
		for j := range few.Cells[i].Staleness.Versions {
			few.Cells[i].Staleness.Versions[j].Predicted = -1
		}
	}
	few.Cells[1].Staleness.Errors = map[string]int64{"timeout": 3}
	for name, c := range map[string]struct {
		run  *result.Run
		says []string
	}{
		"sample": {sampleRun(), []string{"cartwheel bench --target 10.0.0.1:8098", "2026-03-14 09:26 UTC", "v0.4.0", "Xeon E-2388G", "8 cores", "32 GiB",
			"fsync: acknowledged writes are on disk", "1,024 bytes", "zipfian", "closed loop: 64 clients", "get 50%, put 50%",
			`<th scope="col" class="num">R&#43;W&gt;N</th>`, "214 of 2,000", "can return stale reads even with"}},
		"faults":        {faultRun(), []string{"1: kill n2, 12 to 24 s", "the CPU time of n2 is unknown"}},
		"classic":       {classicRun(), []string{">Use N=3 R=2 W=2.</p>", "<pre>curl -X PUT", "writes served", "<code>--local 5</code> <code>--r 2</code>", "n1-n2 20 ms"}},
		"large":         {largeRun(), []string{"12 timelines are drawn", "The JSON result has the other 15", "The charts leave out 17 configurations"}},
		"open":          {open, []string{"open loop: 5,000 operations/s"}},
		"few":           {few, []string{"for a prediction with N=3 R=1 W=1 and N=3 R=1 W=2.", "With N=3 R=1 W=2: timeout (3 times)."}},
		"unsampled":     {unsampled, []string{"Use N=3 R=2 W=2."}},
		"empty":         {&result.Run{}, []string{"No configuration was measured."}},
		"no operations": {&result.Run{Cells: make([]result.Cell, 4)}, nil},
	} {
		page := renderPage(t, c.run)
		if problems := markupProblems(page); len(problems) > 0 {
			t.Errorf("%s: %q", name, problems)
		}
		for _, want := range c.says {
			if !strings.Contains(page, want) {
				t.Errorf("%s: the page does not say %q", name, want)
			}
		}
		for _, bad := range []string{"NaN", "Inf", "e+", "%!"} {
			if i := strings.Index(page, bad); i >= 0 {
				t.Errorf("%s: the page has %q: …%s…", name, bad, page[max(i-80, 0):i+20])
			}
		}
	}
}

// Names in a run are untrusted, so every output must treat them as plain text.
func TestUntrustedNamesAreEscaped(t *testing.T) {
	for _, name := range []string{`</title></svg></style><img src=x onerror=alert(1)>`, `" onload="alert(1)`, `'><a href="http://example.com">`,
		`{{.Command}}`, "../../etc/passwd", "a\x00b\x1b[31m\n\r\u202e", "\xff\xfe", strings.Repeat("long ", 400), ""} {
		run := faultRun()
		run.Cells = append(run.Cells, classicRun().Cells...)
		run.Cells[1].Name, run.Cells[1].Events[0].Name, run.Cells[2].Name, run.Cluster.Latency = name, name, name, name
		run.Cells[0].Events[0].Nodes, run.Cluster.Links = []string{name}, []result.Link{{From: name, To: name, RoundTrip: 1}}
		run.Command, run.Schema, run.Software = name, name, result.Software{Version: name, Go: name, OS: name, Arch: name}
		run.Machine.CPU, run.Cluster.Durability, run.Load.Workload, run.Load.Bucket = name, name, name, name
		run.Cluster.Nodes = []result.Node{{Name: name, URL: name, Version: name, Durability: name, Zone: name}}
		run.Load.Mix, run.Load.Properties = map[string]float64{name: 1}, map[string]any{name: name}
		c := &run.Cells[0]
		c.Name, c.Ops[0].Errors, c.Ops[1].Kind, c.Nodes[0].Name, c.Events[0].Name = name, map[string]int64{name: 3}, name, name, name
		if problems := markupProblems(renderPage(t, run)); len(problems) > 0 {
			t.Errorf("%q: %q", name, problems)
		}
		for _, chart := range allCharts(run) {
			if strings.Trim(chart.ID, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" || len(chart.ID) > 80 {
				t.Errorf("%q: a chart has the id %q", name, chart.ID)
			}
		}
		var b bytes.Buffer
		if err := Table(&b, run, false); err != nil || strings.Contains(b.String(), "\n\r") || strings.ContainsAny(b.String(), "\x1b\x00\r\u202e") {
			t.Errorf("%q: %v, control characters: %q", name, err, b.String())
		}
	}
}

// Every chart gives a PNG file that can be decoded and is not blank.
func TestPNGWritesEveryChart(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "pictures")
	run := sampleRun()
	run.Cells = append(run.Cells[:2], faultRun().Cells...)
	files, err := PNG(dir, run)
	if err != nil {
		t.Fatal(err)
	}
	if want := len(allCharts(run)); len(files) != want || want < 9 || filepath.Base(files[0]) != "latency-staleness.png" {
		t.Errorf("%d charts give the pictures %q", want, files)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		picture, err := png.Decode(bytes.NewReader(b))
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		colors, size := map[any]int{}, picture.Bounds()
		for x := 0; x < size.Dx(); x += 3 {
			for y := 0; y < size.Dy(); y += 3 {
				colors[picture.At(x, y)]++
			}
		}
		background := colors[picture.At(0, 0)] * 9
		if size.Dx() < 700 || size.Dy() < 200 || len(colors) < 4 || background > size.Dx()*size.Dy()*99/100 {
			t.Errorf("%s: %v pixels, %d colours, %d of them background", filepath.Base(file), size, len(colors), background)
		}
	}
	if _, err := PNG(files[0], run); err == nil || !strings.Contains(err.Error(), "create the directory") {
		t.Errorf("a file instead of a directory: %v", err)
	}
}

func TestTable(t *testing.T) {
	few := sampleRun() // with one kind of operation, few samples, and errors
	few.Load.Mix = map[string]float64{"get": 1}
	few.Cells = few.Cells[:2]
	for i := range few.Cells {
		few.Cells[i].Ops, few.Cells[i].Staleness = few.Cells[i].Ops[:2], nil
		few.Cells[i].StaleReads = new(result.NewStaleReads(int64(10-10*i), 17))
	}
	few.Cells[1].Ops[0].Errors, few.Cells[1].Nodes[1].CPUSeconds = map[string]int64{"503": 212, "timeout": 64}, 0
	for name, run := range map[string]*result.Run{"classic": classicRun(), "few": few, "empty": {}} {
		want, err := os.ReadFile(filepath.Join("testdata", name+".txt"))
		if err != nil {
			t.Error(err)
		}
		var plain, colored bytes.Buffer
		if err := errors.Join(Table(&plain, run, false), Table(&colored, run, true)); err != nil {
			t.Fatal(err)
		}
		if stripped := regexp.MustCompile(`\x1b\[\d+m`).ReplaceAllString(colored.String(), ""); plain.String() != string(want) || stripped != string(want) {
			t.Errorf("%s: got\n%swant\n%s", name, &plain, want)
		}
	}
	// The number of notes is limited, however many configurations have errors.
	for range 30 {
		few.Cells = append(few.Cells, few.Cells[1])
	}
	if list := summaryNotes(few); len(list) != 3+maxCellNotes+1 || list[len(list)-1] != "See the JSON for 21 more notes." {
		t.Errorf("%d notes, the last: %s", len(list), list[len(list)-1])
	}
	if err := errors.Join(Table(failingWriter{}, few, false), HTML(failingWriter{}, few)); !errors.Is(err, os.ErrClosed) {
		t.Errorf("to a closed file: %v", err)
	}
}

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, os.ErrClosed }
