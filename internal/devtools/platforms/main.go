// Platforms checks that the module's packages, tests included, compile for each of the given
// platforms: it checks the types of their source, and of the source of all that they import. That
// takes seconds where building everything again for each platform takes minutes. What is left out
// are linking and assembly, neither of which this module has of its own.
//
//	go run ./internal/devtools/platforms linux/arm64 darwin/arm64
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

func main() {
	if len(os.Args) == 1 {
		fmt.Fprintln(os.Stderr, "usage: platforms GOOS/GOARCH...")
		os.Exit(2)
	}
	if err := check(".", os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check returns what is wrong with the module in dir on each of the platforms.
func check(dir string, platforms []string) error {
	s := &source{files: token.NewFileSet(), parsed: map[string]func() (*ast.File, error){}}
	errs := make([]error, len(platforms))
	var wg sync.WaitGroup
	for i, platform := range platforms {
		wg.Go(func() {
			if err := s.check(dir, platform); err != nil {
				errs[i] = fmt.Errorf("%s:\n%w", platform, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// source has every file parsed once, for all platforms. It is safe for concurrent use.
type source struct {
	files *token.FileSet

	mu     sync.Mutex
	parsed map[string]func() (*ast.File, error) // guarded by mu, by path
}

func (s *source) parse(path string) (*ast.File, error) {
	s.mu.Lock()
	once := s.parsed[path]
	if once == nil {
		once = sync.OnceValues(func() (*ast.File, error) {
			return parser.ParseFile(s.files, path, nil, parser.SkipObjectResolution)
		})
		s.parsed[path] = once
	}
	s.mu.Unlock()
	return once()
}

// listed is a package as "go list -json" prints it.
type listed struct {
	ImportPath string
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string // from paths in the source to those of other listed packages
	ForTest    string            // not empty: the package as a test sees it
	Standard   bool
	Module     *struct {
		Main      bool
		GoVersion string
	}
	Error *struct{ Err string }
}

// check checks the types of all packages for one platform.
func (s *source) check(dir, platform string) error {
	system, arch, found := strings.Cut(platform, "/")
	sizes := types.SizesFor("gc", arch)
	if !found || sizes == nil {
		return errors.New("not of the form GOOS/GOARCH, or unknown")
	}
	list := exec.Command("go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,ForTest,Standard,Module,Error", "./...")
	list.Dir = dir
	list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
	var stderr bytes.Buffer
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("list the packages: %w\n%s", err, stderr.String())
	}
	done := map[string]*types.Package{"unsafe": types.Unsafe}
	var errs []error
	for packages := json.NewDecoder(bytes.NewReader(out)); ; { // each after all that it imports
		var p listed
		if err := packages.Decode(&p); errors.Is(err, io.EOF) {
			return errors.Join(errs...)
		} else if err != nil {
			return fmt.Errorf("read the list of packages: %w", err)
		}
		// The main packages that go makes of tests have no source.
		if p.ImportPath == "unsafe" || p.ForTest == "" && strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		errs = append(errs, s.types(p, sizes, done)...)
	}
}

// types checks one package and adds it to those that are done. Of packages of others only the
// declarations are looked at.
func (s *source) types(p listed, sizes types.Sizes, done map[string]*types.Package) (errs []error) {
	if p.Error != nil {
		return []error{errors.New(p.Error.Err)}
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		if !filepath.IsAbs(name) {
			name = filepath.Join(p.Dir, name)
		}
		f, err := s.parse(name)
		if err != nil {
			return []error{err}
		}
		files = append(files, f)
	}
	config := types.Config{
		Sizes:            sizes,
		IgnoreFuncBodies: p.Module == nil || !p.Module.Main,
		Error:            func(err error) { errs = append(errs, err) },
		Importer: importer(func(path string) (*types.Package, error) {
			if mapped := p.ImportMap[path]; mapped != "" {
				path = mapped
			}
			if imported := done[path]; imported != nil {
				return imported, nil
			}
			return nil, fmt.Errorf("%s is not among the listed packages", path)
		}),
	}
	if p.Module != nil && p.Module.GoVersion != "" {
		config.GoVersion = "go" + p.Module.GoVersion
	}
	path, _, _ := strings.Cut(p.ImportPath, " ")                    // "a [a.test]" is a with its tests
	done[p.ImportPath], _ = config.Check(path, s.files, files, nil) // its error is the first of errs
	return errs
}

type importer func(path string) (*types.Package, error)

func (i importer) Import(path string) (*types.Package, error) { return i(path) }
