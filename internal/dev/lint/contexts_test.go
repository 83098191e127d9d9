package lint

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Kafka client repeats some requests until a broker answers, so a call whose context never ends can keep a process from stopping. Give
// such a context a timeout, or cancel it some time after the stop.

// boundedOtherwise says what bounds the Kafka calls of a file whose context never ends.
var boundedOtherwise = map[string]string{
	"cmd/millrace/internal/kafkatools/recordtools/consoleproducer.go": "the producer's delivery.timeout.ms",
	"cmd/millrace/internal/records/produce.go":                        "the producer's delivery.timeout.ms",
}

func TestNoKafkaCallHasAContextThatNeverEnds(t *testing.T) {
	unused, calls := maps.Clone(boundedOtherwise), kafkaCalls()
	eachFile(t, []string{"client", "cmd", "connect", "internal", "mirror", "registry", "streams"}, func(path string, file *ast.File) {
		for _, call := range endlessCalls(file, calls) {
			delete(unused, path)
			if boundedOtherwise[path] == "" {
				t.Errorf("%s calls %s with context.WithoutCancel: give it a timeout, or name its bound in boundedOtherwise", path, call)
			}
		}
	})
	for path := range unused {
		t.Errorf("boundedOtherwise names %s, which needs no reason", path)
	}
}

func TestTheCheckOfContextsFindsEachForm(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p
		func direct() { a.EndTransaction(context.WithoutCancel(ctx), true) }
		func named() { n, last := 1, context.WithoutCancel(ctx); go func() { b.RequestWith(last, c) }() }
		func bounded() { last, cancel := context.WithTimeout(context.WithoutCancel(ctx), d); c.Flush(last) }
		func boundedLater() { ctx = context.WithoutCancel(ctx); ctx, cancel := context.WithTimeout(ctx, d); c.Flush(ctx) }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got := endlessCalls(file, kafkaCalls()); !slices.Equal(got, []string{"a.EndTransaction", "b.RequestWith"}) {
		t.Errorf("got %q", got)
	}
}

// kafkaCalls returns the names of the clients' methods that take a context. The product's own wrappers use the same names.
func kafkaCalls() map[string]bool {
	names := map[string]bool{"Commit": true, "Poll": true}
	for _, client := range []reflect.Type{reflect.TypeFor[*kgo.Client](), reflect.TypeFor[*kgo.GroupTransactSession](),
		reflect.TypeFor[*kadm.Client](), reflect.TypeFor[*kmsg.MetadataRequest]()} {
		for method := range client.Methods() {
			if method.Type.NumIn() > 1 && method.Type.In(1) == reflect.TypeFor[context.Context]() {
				names[method.Name] = true
			}
		}
	}
	return names
}

// endlessCalls returns the calls that get the result of context.WithoutCancel, directly or through a variable of the same function.
func endlessCalls(file *ast.File, calls map[string]bool) (found []string) {
	for _, decl := range file.Decls {
		variables := map[string]bool{}
		endless := func(e ast.Expr) bool {
			call, is := e.(*ast.CallExpr)
			return is && types.ExprString(call.Fun) == "context.WithoutCancel" || variables[types.ExprString(e)]
		}
		for node := range ast.Preorder(decl) {
			switch node := node.(type) {
			case *ast.AssignStmt:
				for i, name := range node.Lhs {
					variables[types.ExprString(name)] = len(node.Rhs) == len(node.Lhs) && endless(node.Rhs[i])
				}
			case *ast.CallExpr:
				if method, is := node.Fun.(*ast.SelectorExpr); is && calls[method.Sel.Name] && len(node.Args) > 0 && endless(node.Args[0]) {
					found = append(found, types.ExprString(method))
				}
			}
		}
	}
	return found
}
