package clientpackages

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// clientsPage has one complete program in each language. The snippets of the other guides continue these programs.
const clientsPage = "docs/develop/clients.md"

// TestGuides runs the examples of all guides on one new cluster. The shell commands run first, because the snippets read their data.
func TestGuides(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "jq")
	d := lab.StartDev(t)
	d.AwaitReady(t)
	pages, err := fs.Glob(os.DirFS(lab.Root), "docs/develop/*.md")
	if err != nil {
		t.Fatal(err)
	}
	text := lab.ReadFile(t, clientsPage)
	for _, page := range pages {
		if page == clientsPage {
			continue // TestFromAnotherModule and TestInstallAsModule run its shell commands.
		}
		guide := lab.ReadFile(t, page)
		session, err := e2e.ParseConsole(guide)
		if err != nil {
			t.Fatalf("%s: %v", page, err)
		}
		for _, problem := range d.RunSession(t, session, t.TempDir(), "http://"+d.HTTPAddr(0)) {
			t.Errorf("%s, %s", page, problem)
		}
		text += guide
	}
	text = strings.NewReplacer("127.0.0.1:8098", d.HTTPAddr(0), "127.0.0.1:8108", d.HTTPAddr(1), "127.0.0.1:8118", d.HTTPAddr(2)).Replace(text)

	t.Run("python", func(t *testing.T) {
		e2e.RequirePython(t)
		program := strings.Join(codeBlocks(t, text, "python"), "")
		checkOutput(t, program, ".", "python3", "-c", program)
	})
	t.Run("javascript", func(t *testing.T) {
		e2e.RequireNodeJS(t)
		program := strings.Join(codeBlocks(t, text, "js"), "")
		// In the package's own directory, Node.js finds the package by its name.
		checkOutput(t, program, "clients/js", "node", "--input-type=module", "--eval", program)
	})
	t.Run("go", func(t *testing.T) {
		blocks := codeBlocks(t, text, "go")
		program := strings.TrimSuffix(blocks[0], "}\n") + strings.Join(blocks[1:], "") + "}\n"
		program = strings.Replace(program, "import (", `import ("errors"`, 1)
		file := filepath.Join(t.TempDir(), "main.go")
		e2e.WriteFile(t, file, program)
		checkOutput(t, program, ".", "go", "run", file)
	})
}

func TestReadmeQuotesATestedProgram(t *testing.T) {
	if program := codeBlocks(t, lab.ReadFile(t, "README.md"), "python")[0]; !strings.Contains(lab.ReadFile(t, clientsPage), program) {
		t.Errorf("%s lacks the README's program:\n%s", clientsPage, program)
	}
}

// codeBlocks returns the code blocks of one language in their order.
func codeBlocks(t *testing.T, markdown, language string) (blocks []string) {
	t.Helper()
	for _, match := range regexp.MustCompile("(?s)\n```"+language+"\n(.*?)```").FindAllStringSubmatch(markdown, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("the guides have no code block in %s", language)
	}
	return blocks
}

var outputComment = regexp.MustCompile(`(?:#|//) => (.*\n)`)

// checkOutput runs a command in a directory of the repository. It must print exactly the lines that the program's comments show.
func checkOutput(t *testing.T, program, dir string, command ...string) {
	t.Helper()
	var want []string
	for _, match := range outputComment.FindAllStringSubmatch(program, -1) {
		want = append(want, match[1])
	}
	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = filepath.Join(lab.Root, dir)
	cmd.Env = append(lab.ClientEnvironment(), "CGO_ENABLED=0")
	cmd.Stderr = t.Output()
	cmd.WaitDelay = e2e.OutputWaitDelay
	out, err := cmd.Output()
	if got := slices.Collect(strings.Lines(string(out))); err != nil || !slices.Equal(got, want) {
		t.Errorf("this program printed %q, want %q (error: %v):\n%s", got, want, err, program)
	}
}
