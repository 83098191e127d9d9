// Typecheck reports the errors that a build for another operating system would, without generating code. A cross build compiles
// every library again, which takes minutes.
//
//	go run ./internal/dev/testrun/typecheck GOOS PACKAGE
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"os/exec"
	"path/filepath"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: typecheck GOOS PACKAGE")
	}
	if err := check(os.Args[1], os.Args[2]); err != nil {
		log.Fatalf("GOOS=%s: %v", os.Args[1], err)
	}
}

// A source is a package as `go list` describes it.
type source struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // for the packages that the standard library vendors
	Standard        bool
}

// check returns the errors of the first package that has any, among the named one and its dependencies.
func check(system, pattern string) error {
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Standard", pattern)
	list.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	c := checker{files: token.NewFileSet(), checked: map[string]*types.Package{"unsafe": types.Unsafe}}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var next source
		if err := decoder.Decode(&next); err != nil {
			return err
		}
		if err := c.add(next); err != nil {
			return err
		}
	}
	return nil
}

// A checker takes each package after its dependencies.
type checker struct {
	files   *token.FileSet
	checked map[string]*types.Package
	current source
}

func (c *checker) add(s source) error {
	if c.checked[s.ImportPath] != nil {
		return nil
	}
	c.current = s
	var files []*ast.File
	for _, name := range s.GoFiles {
		file, err := parser.ParseFile(c.files, filepath.Join(s.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	var all []error
	config := types.Config{Importer: c, IgnoreFuncBodies: s.Standard, Error: func(err error) { all = append(all, err) }}
	c.checked[s.ImportPath], _ = config.Check(s.ImportPath, c.files, files, nil) // its error is the first of all
	return errors.Join(all...)
}

// Import implements types.Importer.
func (c *checker) Import(path string) (*types.Package, error) {
	return c.checked[cmp.Or(c.current.ImportMap[path], path)], nil
}
