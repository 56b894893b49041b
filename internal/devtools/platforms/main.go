// Command platforms checks that the module's packages and tests compile for each of the given
// platforms. It type-checks their source and the source of their dependencies, which takes seconds,
// whereas go build or go vet would take minutes for each platform. It does not check assembly or
// linking, and this module has no assembly of its own.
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
	if err := checkPlatforms(".", os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// checkPlatforms type-checks the module in dir for all platforms concurrently, and returns the
// joined errors.
func checkPlatforms(dir string, platforms []string) error {
	s := &checker{files: token.NewFileSet(), parsed: map[string]func() (*ast.File, error){}}
	errs := make([]error, len(platforms))
	var wg sync.WaitGroup
	for i, platform := range platforms {
		wg.Go(func() {
			if err := s.checkPlatform(dir, platform); err != nil {
				errs[i] = fmt.Errorf("%s:\n%w", platform, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// checker type-checks packages, and parses each file only once for all platforms. It is safe for
// concurrent use.
type checker struct {
	files *token.FileSet

	mu     sync.Mutex
	parsed map[string]func() (*ast.File, error) // guarded by mu, by path
}

// parseFile parses a Go file once, and returns the cached result afterwards. It is safe for
// concurrent use.
func (s *checker) parseFile(path string) (*ast.File, error) {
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

// listedPackage is a package as "go list -json" prints it.
type listedPackage struct {
	ImportPath string
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string // maps the import paths in the source to the paths of listed packages
	ForTest    string            // if not empty, the package under test for which this variant is compiled
	Standard   bool
	Module     *struct {
		Main      bool
		GoVersion string
	}
	Error *struct{ Err string }
}

// checkPlatform type-checks all packages of the module in dir, with their tests, for one
// GOOS/GOARCH.
func (s *checker) checkPlatform(dir, platform string) error {
	goos, arch, found := strings.Cut(platform, "/")
	sizes := types.SizesFor("gc", arch)
	if !found || sizes == nil {
		return errors.New("not of the form GOOS/GOARCH, or unknown")
	}
	list := exec.Command("go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,ForTest,Standard,Module,Error", "./...")
	list.Dir = dir
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+arch, "CGO_ENABLED=0")
	var stderr bytes.Buffer
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("list the packages: %w\n%s", err, stderr.String())
	}
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	var errs []error
	// go list prints each package after its dependencies.
	for packages := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listedPackage
		if err := packages.Decode(&p); errors.Is(err, io.EOF) {
			return errors.Join(errs...)
		} else if err != nil {
			return fmt.Errorf("read the list of packages: %w", err)
		}
		// The main packages that go test generates have no source files.
		if p.ImportPath == "unsafe" || p.ForTest == "" && strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		errs = append(errs, s.checkPackage(p, sizes, checked)...)
	}
}

// checkPackage type-checks one package and adds it to checked, which must already hold its
// dependencies. It skips the function bodies of packages outside the main module.
func (s *checker) checkPackage(p listedPackage, sizes types.Sizes, checked map[string]*types.Package) (errs []error) {
	if p.Error != nil {
		return []error{errors.New(p.Error.Err)}
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		if !filepath.IsAbs(name) {
			name = filepath.Join(p.Dir, name)
		}
		f, err := s.parseFile(name)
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
			if imported := checked[path]; imported != nil {
				return imported, nil
			}
			return nil, fmt.Errorf("%s is not among the listed packages", path)
		}),
	}
	if p.Module != nil && p.Module.GoVersion != "" {
		config.GoVersion = "go" + p.Module.GoVersion
	}
	// "a [a.test]" is package a together with its test files.
	path, _, _ := strings.Cut(p.ImportPath, " ")
	// config.Error has already collected the error that Check returns.
	checked[p.ImportPath], _ = config.Check(path, s.files, files, nil)
	return errs
}

type importer func(path string) (*types.Package, error)

func (i importer) Import(path string) (*types.Package, error) { return i(path) }
