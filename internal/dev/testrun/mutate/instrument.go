package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// A condition is that of an if statement.
type condition struct {
	dir, packageName string
	position         token.Position
	end              int // the offset in the file
	text             string
}

// conditionsOf lists the conditions of a package, without those of its tests.
func conditionsOf(dir string) ([]condition, error) {
	pkg, err := build.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	var found []condition
	files := token.NewFileSet()
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(files, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for node := range ast.Preorder(file) {
			if s, ok := node.(*ast.IfStmt); ok {
				found = append(found, condition{dir: dir, packageName: pkg.Name, position: files.Position(s.Cond.Pos()),
					end: files.Position(s.Cond.End()).Offset, text: types.ExprString(s.Cond)})
			}
		}
	}
	return found, nil
}

// selector is added to the package. It disables the condition $MUTANT, and creates a file in $REACHED for each one that was true.
const selector = `package %s

import (
	"os"
	"strconv"
	"sync/atomic"
)

var mutantID, _ = strconv.Atoi(os.Getenv("MUTANT"))
var mutantReached [%d]atomic.Bool

func mutantAllows(id int) bool {
	if mutantID < 0 && !mutantReached[id].Swap(true) {
		os.WriteFile(os.Getenv("REACHED")+"/"+strconv.Itoa(id), nil, 0o600)
	}
	return id != mutantID
}
`

// instrument writes an overlay for the go command, in which each mutant's condition c is (c) && mutantAllows(id).
func instrument(scratch string, mutants []condition) (overlay string, err error) {
	type insertion struct {
		offset int
		text   string
	}
	insertions := map[string][]insertion{}
	for id, m := range mutants {
		name := m.position.Filename
		insertions[name] = append(insertions[name],
			insertion{m.position.Offset, "("}, insertion{m.end, ") && mutantAllows(" + strconv.Itoa(id) + ")"})
	}
	sources := map[string][]byte{
		filepath.Join(mutants[0].dir, "mutant_selector.go"): fmt.Appendf(nil, selector, mutants[0].packageName, len(mutants)),
	}
	for name, list := range insertions {
		source, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		slices.SortFunc(list, func(a, b insertion) int { return b.offset - a.offset })
		for _, i := range list {
			source = slices.Insert(source, i.offset, []byte(i.text)...)
		}
		sources[name] = source
	}
	replace := map[string]string{}
	for name, source := range sources {
		replace[filepath.Base(name)] = filepath.Join(scratch, filepath.Base(name))
		if err := os.WriteFile(replace[filepath.Base(name)], source, 0o600); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(scratch, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}
