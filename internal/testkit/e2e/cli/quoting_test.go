package cli

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/base/shellword"
	"cartwheel/internal/testkit/e2e"
)

// punctuation has the space and every ASCII punctuation mark.
const punctuation = " !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"

func failOnError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// textStore is a single node on which a test stores unusual names and values.
type textStore struct {
	client   *client.Client
	variable string // the environment variable that points a command at the node
}

func startTextStore(t *testing.T) textStore {
	t.Helper()
	node := lab.StartCluster(t, 1)[0]
	c, err := client.New(client.Config{Endpoints: []string{node.HTTP}})
	failOnError(t, err)
	t.Cleanup(func() { c.Close() })
	return textStore{client: c, variable: "CARTWHEEL_ENDPOINT=" + node.HTTP}
}

func (s textStore) put(t *testing.T, key client.Key, body string) {
	t.Helper()
	value := client.Value{ContentType: "text/plain", Body: []byte(body)}
	_, err := s.client.Put(t.Context(), key, value, client.PutOptions{AddSibling: true})
	failOnError(t, err)
}

func (s textStore) createType(t *testing.T, name string) {
	t.Helper()
	failOnError(t, s.client.SetTypeProperties(t.Context(), name, map[string]any{}))
}

// expectWords checks that a shell splits the line into the wanted words.
func expectWords(t *testing.T, shell, line string, want ...string) {
	t.Helper()
	e2e.RequireTools(t, shell)
	cmd := exec.CommandContext(t.Context(), shell, "-c", `printf '%s\000' `+line)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"HOME=" + cmd.Dir, "LANG=C.UTF-8"}
	out, err := cmd.Output()
	failOnError(t, err)

	got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
	if !slices.Equal(got, want) {
		t.Errorf("%s reads the words %q, want %q", shell, got, want)
	}
}

// evalInConsole returns the value of a JavaScript expression, which can use the web console's
// module api and its session.
func evalInConsole(t *testing.T, expression string) string {
	t.Helper()
	e2e.RequireNodeJS(t)
	dir := t.TempDir()
	failOnError(t, os.CopyFS(dir, os.DirFS(filepath.Join(lab.Root, "internal/server/ui/page"))))
	failOnError(t, os.WriteFile(filepath.Join(dir, "package.json"), []byte(`{"type":"module"}`), 0o600))

	cmd := exec.CommandContext(t.Context(), "node", "--input-type=module", "-e", `
		globalThis.location = new URL("http://node.invalid");
		globalThis.sessionStorage = { getItem: () => null };
		const api = await import("./api.js"), { session } = await import("./auth.js");
		process.stdout.write(`+expression+`);`)
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	failOnError(t, err)
	return string(out)
}

func TestQuotedWordsStayText(t *testing.T) {
	t.Parallel()
	printable := []string{"", "%self", "=sh", "$(ran)", "{a,b}", `\\\';ran;#`, "a\\\nb", "größe"}
	for _, first := range strings.Split(punctuation, "") {
		printable = append(printable, first)
		for _, second := range strings.Split(punctuation, "") {
			printable = append(printable, first+second, "a"+first+second+"b")
		}
	}
	all := append([]string{"\\\x1b[0m\tf", "\u009b\u202e"}, printable...)

	for shell, words := range map[string][]string{"sh": printable, "fish": printable, "bash": all, "zsh": all} {
		t.Run("commands/"+shell, func(t *testing.T) {
			var quoted []string
			for _, word := range words {
				quoted = append(quoted, shellword.Quote(word))
			}
			expectWords(t, shell, strings.Join(quoted, " "), words...)
		})
		t.Run("console/"+shell, func(t *testing.T) {
			list, err := json.Marshal(words)
			failOnError(t, err)
			line := evalInConsole(t, string(list)+`.map(api.shellQuote).join(" ")`)
			expectWords(t, shell, line, words...)
		})
	}
}

func TestAdviceQuotesABucketType(t *testing.T) {
	t.Parallel()
	key := client.Key{Type: "it's $(ran)", Bucket: "unprintable\x01", Key: "k"}
	store := startTextStore(t)
	store.createType(t, key.Type)
	store.put(t, key, "v")

	// The search of other types gives up after a second.
	command := e2e.Command{Args: []string{"keys", key.Bucket}, Env: []string{store.variable}}
	var p *e2e.Process
	e2e.Eventually(t, e2e.ShortTimeout, "the advice is printed", func() error {
		p, _ = lab.Run(t, e2e.ShortTimeout, command)
		return p.Stderr.CheckContains("; use ")
	})

	_, advice, _ := strings.Cut(p.Stderr.String(), "; use ")
	expectWords(t, "sh", advice, "--type", key.Type)
}

func TestConsoleKeepsTheTokenOutOfArguments(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "sed")
	tokenFile := filepath.Join(t.TempDir(), "my token")
	failOnError(t, os.WriteFile(tokenFile, []byte("secret\n"), 0o600))
	command := evalInConsole(t, `(session.token = "secret", api.curlCommand("GET", "/"))`)

	// This curl prints its arguments, and then the file that its last argument names.
	const curl = `curl() { echo "$*"; last=${!#}; cat "${last#@}"; }; `
	cmd := exec.CommandContext(t.Context(), "bash", "-c", curl+command)
	cmd.Env = append(lab.Environment(), "CARTWHEEL_TOKEN_FILE="+tokenFile)
	out, err := cmd.Output()

	args, header, _ := strings.Cut(string(out), "\n")
	if err != nil || strings.Contains(args, "secret") || header != "Authorization: Bearer secret\n" {
		t.Errorf("curl got the arguments %q and the header %q, with the error %v", args, header, err)
	}
}
