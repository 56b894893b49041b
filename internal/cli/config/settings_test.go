package config

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/pflag"

	"cartwheel/node"
)

// encodeUTF16 encodes text as PowerShell and old editors do.
func encodeUTF16(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// readConfig returns the configuration and the log output for a node with the given file content
// and environment.
func readConfig(t *testing.T, yaml string, environment ...string) (cfg node.Config, logs string) {
	t.Helper()
	f, log := newFlags(), new(strings.Builder)
	if err := f.Parse([]string{"--config", configFile(t, yaml)}); err != nil {
		t.Fatal(err)
	}
	cfg, err := Read(f, environment, log)
	if err != nil {
		t.Fatalf("%q: %v", yaml, err)
	}
	return cfg, log.String()
}

// A value that YAML would convert to a number, date or boolean must be kept as written.
func TestFileValuesAreNotConverted(t *testing.T) {
	for _, text := range []string{"012", "1.10", "on", "no", "true", "2026-12-18", "1e3", "0x10", "1_000"} {
		cfg, _ := readConfig(t, fmt.Sprintf("name: %s\ndata: %s\nzone: %s\n", text, text, text))
		if cfg.Name != text || cfg.DataDir != text || cfg.Zone != text {
			t.Errorf("%s: name %q, data %q, zone %q", text, cfg.Name, cfg.DataDir, cfg.Zone)
		}
	}
}

func TestFileEncodingsAndSyntaxVariants(t *testing.T) {
	const want = "n1 d [a:1 b:2] 3 true"
	const plain = "name: n1\ndata: d\njoin: [a:1, b:2]\nexpect: 3\ninsecure: true\n"
	for name, yaml := range map[string]string{
		"plain":           plain,
		"mark":            "\ufeff" + plain,
		"CRLF":            strings.ReplaceAll(plain, "\n", "\r\n"),
		"UTF-16LE":        encodeUTF16("\ufeff"+plain, binary.LittleEndian),
		"UTF-16BE, CRLF":  encodeUTF16("\ufeff"+strings.ReplaceAll(plain, "\n", "\r\n"), binary.BigEndian),
		"JSON":            `{"name": "n1", "data": "d", "join": ["a:1", "b:2"], "expect": 3, "insecure": true}`,
		"join as text":    "name: n1\ndata: d\njoin: a:1, b:2\nexpect: '3'\ninsecure: True\n",
		"join with lines": "name: n1\ndata: d\njoin:\n- a:1\n- b:2\nexpect: 3\ninsecure: true\nzone:\nadvertise: ~\n",
		"alias":           "name: &n n1\ndata: d\njoin: [a:1, b:2]\nexpect: 3\ninsecure: true\nzone: *n\n",
	} {
		cfg, logs := readConfig(t, yaml)
		if got := fmt.Sprint(cfg.Name, " ", cfg.DataDir, " ", cfg.Join, " ", cfg.Expect, " ", cfg.Insecure); got != want || logs != "" {
			t.Errorf("%s: got %s, want %s; log: %s", name, got, want, logs)
		}
	}
}

// Each error names the file, the line, the setting and the expected value. Read rejects the same
// files as Check.
func TestCheck(t *testing.T) {
	for _, c := range []struct{ name, yaml, want string }{ // want has the start of each expected line
		{"a list for a number", "name: a\nweight: [1, 2]\n", "line 2: weight must not be a list: use an integer"},
		{"a mapping for a string", "zone: {a: b}\n", "line 1: zone must not contain nested settings: use a single value"},
		{"nothing for a number", "weight:\n", "line 1: weight has no value: use an integer, or remove the line"},
		{"a word for a number", "weight: many\n", `line 1: weight "many": use an integer`},
		{"a word for a boolean", "insecure: yes\n", `line 1: insecure "yes": use true or false`},
		{"out of range", "\nweight: 101\n", "line 2: weight 101: use a number from 1 to 100"},
		{"zero", "n: 0\n", "line 1: n 0: use at least 1"},
		{"a space in an address", "join:\n- 10.0.0.1: 8099\n", "line 1: join has an item on line 2 that is not a string: use HOST:PORT without spaces"},
		{"twice", "zone: a\nname: b\nzone: c\n", "line 3: zone is already set on line 1; remove one of the two lines"},
		{"unknown", "nmae: x\n", `line 1: unknown setting "nmae"; did you mean name?`},
		{"unknown, a word more", "data-dir: x\n", `line 1: unknown setting "data-dir"; did you mean data?`},
		{"unknown, underscores", "log_level: warn\n", `line 1: unknown setting "log_level"; did you mean log-level?`},
		{"unknown, far from all", "colour: x\n", `line 1: unknown setting "colour"; run "cartwheel config example" to see all settings`},
		{"tab", "name: a\n\tweight: 3\n", "line 2: invalid YAML: found a tab character"},
		{"tab in the first line", "\tweight: 3\n", "line 1: invalid YAML: "},
		{"tab in UTF-16", encodeUTF16("\ufeffname: a\n\tweight: 3\n", binary.LittleEndian), "line 2: invalid YAML: found a tab character"},
		{"indented", "name: a\n  weight: 3\n", "line 2: invalid YAML: mapping values are not allowed in this context; write each setting as NAME: VALUE without indentation"},
		{"no space", "name: a\nweight:3\nzone: b\n", "line 3: invalid YAML: could not find expected ':' while scanning a simple key that starts on line 2;"},
		{"no space, one line", "weight:3\n", `line 1: "weight:3" is not a setting; write each setting as NAME: VALUE`},
		{"another format", "[node]\nname = \"a\"\n", "line 2: invalid YAML: "},
		{"a list of settings", "# ours\n- name: a\n- weight: 3\n", "line 2: the file contains no settings"},
		{"signs", "zone: a\nname: @a\n", "line 2: invalid YAML: "},
		{"a second colon", "zone: a: b\n", "line 1: invalid YAML: "},
		{"text after a quote", "# ours\ndata: d\nname: a\nzone: \"b\" c\n", "line 4: invalid YAML: "},
		{"no end of a list", "name: a\njoin: [a:1\nzone: b\n", "line 3: invalid YAML: did not find expected ',' or ']' while parsing a flow sequence that starts on line 2;"},
		{"broken JSON", "{\n  \"name\": \"a\"\n  \"zone\": \"b\"\n}\n", "line 3: invalid YAML: "},
		{"Latin-1", "name: a\nzone: caf\xe9\n", "the file is not valid text: incomplete UTF-8 octet sequence; save it as UTF-8"},
		{"UTF-16 without a mark", encodeUTF16("name: a\n", binary.LittleEndian), "the file is not valid text: control characters are not allowed"},
		{"another file", strings.Repeat("# a log line\n", 1<<17), "the file is larger than 1 MiB, which is the limit for a configuration file"},
		{"three mistakes", "nmae: x\nweight: x\npartitions: 3\n", "line 1: unknown setting\nline 2: weight\nline 3: partitions 3: use a power of two"},
	} {
		path := configFile(t, c.yaml)
		data, err := ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err = Check(path, data); err == nil {
			t.Errorf("%s: no mistake is found", c.name)
			continue
		}
		lines := strings.Split(err.Error(), "\n")
		wants := strings.Split(c.want, "\n")
		if len(lines) != len(wants) {
			t.Errorf("%s: got\n%v\nwant %d lines", c.name, err, len(wants))
			continue
		}
		for i, want := range wants {
			sep := ": "
			if strings.HasPrefix(want, "line ") {
				sep = ", "
			}
			if want = "configuration file " + path + sep + want; !strings.HasPrefix(lines[i], want) {
				t.Errorf("%s: got\n%s\nwant\n%s", c.name, lines[i], want)
			}
		}
		f := newFlags()
		if err := f.Parse([]string{"--name", "n1", "--data", "d", "--config", path}); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(f, nil, io.Discard); err == nil || !strings.HasPrefix(err.Error(), lines[0]) {
			t.Errorf("%s: Read says %v", c.name, err)
		}
	}
}

func TestSettingWithoutEffectIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(path, []byte("name: a\ndata: d\nendpoint: http://a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := newFlags()
	if err := f.Parse([]string{"--config", path}); err != nil {
		t.Fatal(err)
	}

	if _, err := Read(f, nil, io.Discard); err == nil || !strings.Contains(err.Error(), "line 3: endpoint has no effect") {
		t.Errorf("got %v", err)
	}
}

// nodeSettings returns the flags of "serve" that are settings of a node.
func nodeSettings(t *testing.T) (flags []*pflag.Flag) {
	t.Helper()
	newFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "config" {
			flags = append(flags, f)
		}
	})
	if len(flags) < 16 {
		t.Fatalf("only %d settings", len(flags))
	}
	return flags
}

// The example must contain every setting with its default, and must be valid both as printed and
// with all settings uncommented.
func TestConfigExample(t *testing.T) {
	example := Example()
	inForce := regexp.MustCompile(`(?m)^#([a-z-]+: )`).ReplaceAllString(example, "$1")
	for _, text := range []string{example, inForce} {
		if _, missing, idle, err := checkSettings("f", []byte(text)); len(missing)+len(idle) > 0 || err != nil {
			t.Errorf("missing %q, without effect %q, %v", missing, idle, err)
		}
	}
	given, _, _ := parseSettings([]byte(inForce))
	for _, f := range nodeSettings(t) {
		got, ok := given[f.Name]
		if _, made := exampleValues[f.Name]; !ok || !made && got.text != f.DefValue {
			t.Errorf("%s: %q, %t in the example, the default is %q", f.Name, got.text, ok, f.DefValue)
		}
	}
	if len(given) != len(nodeSettings(t)) {
		t.Errorf("%d settings in the example", len(given))
	}
}

// The manual's table of settings must list every flag with its default.
func TestSettingsAreDocumented(t *testing.T) {
	document, err := os.ReadFile("../../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `--([a-z-]+)` \\| ([^|]*) \\|").FindAllStringSubmatch(string(document), -1) {
		rows[row[1]] = strings.TrimSpace(row[2])
	}
	for _, f := range nodeSettings(t) {
		shown, ok := rows[f.Name]
		if _, none := exampleValues[f.Name]; !ok || !none && shown != f.DefValue {
			t.Errorf("--%s: the table has %q, %t; the default is %q", f.Name, shown, ok, f.DefValue)
		}
	}
}

func TestEnvironmentNames(t *testing.T) {
	for _, c := range []struct{ variable, near string }{ // if near is set, the variable is rejected with that suggestion
		{"CARTWHEEL_EXPCT=3", "CARTWHEEL_EXPECT"}, {"CARTWHEEL_EXPECTED=3", "CARTWHEEL_EXPECT"}, {"CARTWHEEL_EXEPCT=3", "CARTWHEEL_EXPECT"},
		{"CARTWHEEL_PEERS=a:1", "CARTWHEEL_PEER"}, {"CARTWHEEL_LOGLEVEL=warn", "CARTWHEEL_LOG_LEVEL"}, {"CARTWHEEL_JION=a:1", "CARTWHEEL_JOIN"},
		{"CARTWHEEL_DEFAULT_ALOW_MULT=false", "CARTWHEEL_DEFAULT_ALLOW_MULT"},
		{"CARTWHEEL_DATA_DIR=/data", ""}, {"CARTWHEEL_NODE=a", ""}, {"CARTWHEEL_VERSION=1", ""}, {"CARTWHEEL_UNTIL_STDIN_CLOSES=true", ""},
		// Kubernetes sets these variables for services named cartwheel, cartwheel-http and
		// cartwheel-peer.
		{"CARTWHEEL_PORT=tcp://10.0.0.1:8098", ""}, {"CARTWHEEL_SERVICE_HOST=10.0.0.1", ""}, {"CARTWHEEL_SERVICE_PORT=8098", ""},
		{"CARTWHEEL_SERVICE_PORT_HTTP=8098", ""}, {"CARTWHEEL_PORT_8098_TCP_ADDR=10.0.0.1", ""}, {"CARTWHEEL_HTTP_PORT=tcp://10.0.0.1:8098", ""},
		{"CARTWHEEL_PEER_SERVICE_HOST=10.0.0.1", ""},
	} {
		name, _, _ := strings.Cut(c.variable, "=")
		given, idle, err := readEnvironment([]string{"PATH=/bin", c.variable, "CARTWHEEL_ENDPOINT=http://a", "CARTWHEEL_ZONE=b"})
		if given["zone"].text != "b" || len(given) != 1 {
			t.Errorf("%s: settings %v", name, given)
		}
		if c.near == "" && (err != nil || !slices.Equal(idle, []string{name})) {
			t.Errorf("%s: got %v, %v, want a warning", name, idle, err)
		}
		if c.near != "" && (err == nil || !strings.Contains(err.Error(), name+" is not a known setting; did you mean "+c.near+"?")) {
			t.Errorf("%s: got %v, want a refusal that names %s", name, err, c.near)
		}
	}
}

func TestUnknownVariablesAreLogged(t *testing.T) {
	if cfg, logs := readConfig(t, "name: a\ndata: d\n", "CARTWHEEL_PORT=tcp://10.0.0.1:8098"); cfg.Name != "a" || !strings.Contains(logs, "CARTWHEEL_PORT") || strings.Count(logs, "\n") != 1 {
		t.Errorf("node %q, log %q", cfg.Name, logs)
	}
}

// No file may cause a panic, and every error must name the file.
func FuzzCheck(f *testing.F) {
	for _, seed := range []string{Example(), "a: &x [*x]\nname: *x\n", "<<: {name: a}\n", "? [a]\n: b\n", "\xff\xfea\x00", "{\"name\": \"a\"}", "name: |\n  a\n", "---\n---\n", "\t: :\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _, _, err := checkSettings("f", data)
		if err != nil && !strings.HasPrefix(err.Error(), "configuration file f") {
			t.Errorf("%q: %v", data, err)
		}
		g := newFlags()
		given, _, err := parseFile("f", data)
		if err == nil && given.applyTo(g, origins{}) == nil {
			_, _ = nodeConfig(flagValues{g}, io.Discard)
		}
	})
}

func TestChangesSpace(t *testing.T) {
	for line, want := range map[string]int64{"": 1 << 30, "changes-space: 1MiB": 1 << 20, "changes-space: 1.5 GB": 1.5e9} {
		if cfg, _ := readConfig(t, "name: a\ndata: d\n"+line); cfg.ChangesSpace != want {
			t.Errorf("%q gives %d bytes, want %d", line, cfg.ChangesSpace, want)
		}
	}
	for _, text := range []string{"", "0", "512", "10%", "-1G", "much"} {
		f := newFlags()
		if err := f.Parse([]string{"--name=a", "--data=d", "--changes-space=" + text}); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(f, nil, io.Discard); err == nil || !strings.Contains(err.Error(), "changes-space") {
			t.Errorf("--changes-space=%s: %v", text, err)
		}
	}
}

func TestAdmissionControlIsOnUnlessTurnedOff(t *testing.T) {
	for _, tc := range []struct {
		args, environment []string
		isOff             bool
	}{
		{},
		{args: []string{"--admission-control=false"}, isOff: true},
		{args: []string{"--config", configFile(t, "admission-control: false\n")}, isOff: true},
		{environment: []string{"CARTWHEEL_ADMISSION_CONTROL=false"}, isOff: true},
	} {
		f := newFlags()
		if err := f.Parse(append(tc.args, "--name=n1", "--data=d")); err != nil {
			t.Fatal(err)
		}

		cfg, err := Read(f, tc.environment, new(strings.Builder))
		if err != nil || cfg.NoAdmissionControl != tc.isOff {
			t.Errorf("%+v: NoAdmissionControl is %t, with the error %v", tc, cfg.NoAdmissionControl, err)
		}
	}
}
