package watch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestEveryWarningIsClassified finds the warnings in the source of the node. Each must raise a finding, or say why it need not.
func TestEveryWarningIsClassified(t *testing.T) {
	phrases := explainedWarnings(t)
	used := map[string]bool{}
	for place, message := range loggedMessages(t, withoutEvent(warningOf)) {
		matching := slices.DeleteFunc(slices.Clone(phrases), func(phrase string) bool {
			return message != phrase && (phrase[0] == '{' || !strings.Contains(message, phrase))
		})
		if len(matching) != 1 {
			t.Errorf("%s logs %q, which matches %q. It needs an event of package logged, or one phrase in testdata/warnings.txt", place, message, matching)
		}
		for _, phrase := range matching {
			used[phrase] = true
		}
	}
	for _, phrase := range phrases {
		if !used[phrase] {
			t.Errorf("no warning has the phrase %q any more", phrase)
		}
	}
}

func TestEveryErrorNamesItsEvent(t *testing.T) {
	for place, message := range loggedMessages(t, withoutEvent(errorOf)) {
		if !strings.Contains(place, "quorum/raft.go") && !strings.Contains(place, "/tiertest/") { // a library's messages, and those of tests
			t.Errorf("%s logs %q without an event of package logged, so rewording it would end its mutes", place, message)
		}
	}
}

func TestEveryEventIsLogged(t *testing.T) {
	used := map[string]bool{}
	loggedMessages(t, func(_ *ast.File, call *ast.CallExpr) ast.Expr {
		used[eventOf(call)] = true
		return nil
	})
	file, err := parser.ParseFile(token.NewFileSet(), "../../logged/events.go", nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		if v, ok := n.(*ast.ValueSpec); ok && !used[v.Names[0].Name] {
			t.Errorf("no call logs the event %s", v.Names[0].Name)
		}
	}
}

func TestStoredMutesCoverTheirEventsWhateverTheMessage(t *testing.T) {
	stored, err := os.ReadFile("testdata/subjects.txt")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		board := finding.NewBoard()
		log := Logger(slog.New(slog.DiscardHandler), board, 1, vfs.NewMem())
		go board.Run(t.Context())
		for range 5 {
			for _, e := range logged.All() {
				log.Warn("another wording", e.Attr())
			}
			time.Sleep(30 * time.Second)
		}
		for line := range strings.Lines(string(stored)) {
			code, subject, _ := strings.Cut(strings.TrimSpace(line), " ")
			mute := finding.NewMute(finding.Code(code), subject, time.Hour, board.All())
			if code != "#" && !slices.ContainsFunc(board.All(), func(f finding.Finding) bool { return f.Subject == subject && mute.Covers(f) }) {
				t.Errorf("a mute of %s for %s covers nothing", code, subject)
			}
		}
	})
}

// eventOf returns the name of the event in the arguments of a call, or "".
func eventOf(call *ast.CallExpr) string {
	for _, arg := range call.Args {
		for n := range ast.Preorder(arg) {
			if s, ok := n.(*ast.SelectorExpr); ok && types.ExprString(s.X) == "logged" {
				return s.Sel.Name
			}
		}
	}
	return ""
}

// withoutEvent limits messageOf to the calls that name no event.
func withoutEvent(messageOf func(*ast.File, *ast.CallExpr) ast.Expr) func(*ast.File, *ast.CallExpr) ast.Expr {
	return func(file *ast.File, call *ast.CallExpr) ast.Expr {
		if eventOf(call) != "" {
			return nil
		}
		return messageOf(file, call)
	}
}

// errorOf returns the message of a call that logs an error, or nil.
func errorOf(_ *ast.File, call *ast.CallExpr) ast.Expr {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || types.ExprString(method) == "http.Error" {
		return nil
	}
	if at, logs := map[string]int{"Error": 0, "ErrorContext": 1, "complain": 0}[method.Sel.Name]; logs && at < len(call.Args) {
		return call.Args[at]
	}
	return nil
}

// explainedWarnings returns the phrases of testdata/warnings.txt, and checks its codes.
func explainedWarnings(t *testing.T) (phrases []string) {
	text, err := os.ReadFile("testdata/warnings.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		switch {
		case line[0] == '\t':
			phrases = append(phrases, strings.TrimSpace(line))
		case line[0] != '#' && !strings.HasPrefix(line, "none: "):
			for code := range strings.FieldsSeq(line) {
				if !finding.Code(code).Known() {
					t.Errorf("there is no finding %s", code)
				}
			}
		}
	}
	return phrases
}

// loggedMessages returns the messages that messageOf finds in the calls of the node, by their place in the source.
func loggedMessages(t *testing.T, messageOf func(*ast.File, *ast.CallExpr) ast.Expr) map[string]string {
	positions := token.NewFileSet()
	var calls []ast.Expr
	constants := map[string]ast.Expr{}
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/sim/") {
			return err
		}
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			if v, ok := n.(*ast.ValueSpec); ok && len(v.Values) == 1 && strings.HasSuffix(v.Names[0].Name, "Warning") {
				constants[v.Names[0].Name] = v.Values[0]
			}
			if call, ok := n.(*ast.CallExpr); ok && messageOf(file, call) != nil {
				calls = append(calls, messageOf(file, call))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	messages := map[string]string{}
	for _, e := range calls {
		messages[positions.Position(e.Pos()).String()] = textOf(e, constants)
	}
	return messages
}

// warningOf returns the message of a call that logs a warning, or nil.
func warningOf(file *ast.File, call *ast.CallExpr) ast.Expr {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || method.Sel.Name == "broken" && file.Name.Name != "server" {
		return nil
	}
	if types.ExprString(method) == "checks.Fail" { // finding.Checks logs nothing
		return nil
	}
	// Beside those of slog, these are the methods of listener.Listener, server.contract and streak.Streak.
	at, warns := map[string]int{"Warn": 0, "WarnContext": 1, "warn": 0, "broken": 1, "Fail": 2}[method.Sel.Name]
	if level := slices.IndexFunc(call.Args, func(e ast.Expr) bool { return types.ExprString(e) == "slog.LevelWarn" }); level >= 0 {
		at, warns = level+1, true
	}
	if !warns || at >= len(call.Args) {
		return nil
	}
	return call.Args[at]
}

// textOf evaluates a sum of strings. It puts the parts that are computed in braces.
func textOf(e ast.Expr, constants map[string]ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		return textOf(e.X, constants) + textOf(e.Y, constants)
	case *ast.Ident:
		if value, known := constants[e.Name]; known {
			return textOf(value, constants)
		}
	}
	return "{" + types.ExprString(e) + "}"
}
