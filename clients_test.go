package millrace_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A client that outlives a request uses the reader or the writer of internal/client/live, and has a row in
// cmd/millrace/internal/lifetest. A plain client of kgo does not survive a topic that is deleted and created again.
// These tables have the number of places in each file that open or poll a plain client.

// harmlessClients end with their request, send only administrative requests, are opened for a live.Reader, or are
// replaced with their topic.
var harmlessClients = map[string]int{
	"cmd/millrace/internal/access/acl_learn.go":                    1,
	"cmd/millrace/internal/kafkatools/recordtools/consumerperf.go": 1,
	"connect/worker/clients.go":                                    4,
	"connect/worker/replay.go":                                     2,
	"console/console.go":                                           1,
	"console/group_explain.go":                                     1,
	"mirror/keys.go":                                               1,
	"mirror/maker.go":                                              2,
	"mirror/mesh.go":                                               1,
	"mirror/mesh_groups.go":                                        1,
	"mirror/mesh_state.go":                                         1,
	"mirror/status.go":                                             2,
	"mirror/tail.go":                                               1,
	"registry/journal.go":                                          2,
	"restproxy/restproxy.go":                                       1,
	"streams/instance.go":                                          1,
	"streams/restore.go":                                           2,
}

// transactionalClients cannot be replaced within a transaction, so they are no live.Writer. Their owners open another after an error.
var transactionalClients = map[string]int{
	"connect/worker/exact.go":  1,
	"connect/worker/leader.go": 1,
}

func TestLongLivedClientsUseTheReaderAndTheWriter(t *testing.T) {
	found := map[string]int{}
	for _, dir := range []string{"client", "cmd", "connect", "console", "mirror", "registry", "restproxy", "sql", "streams"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err == nil {
				// Commands open many clients for one request each; those that last also poll.
				found[filepath.ToSlash(path)] = plainClients(file, dir != "cmd")
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	all := maps.Clone(found)
	maps.Copy(all, harmlessClients)
	maps.Copy(all, transactionalClients)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if listed := harmlessClients[path] + transactionalClients[path]; found[path] > listed {
			t.Errorf("%s opens or polls a plain client in %d places, and %d are listed: use internal/client/live", path, found[path], listed)
		} else if found[path] < listed {
			t.Errorf("%s opens or polls a plain client in only %d places, and %d are listed: correct the table", path, found[path], listed)
		}
	}
}

// plainClients counts the calls that poll a client, and those that open one outside the configuration of a reader.
func plainClients(file *ast.File, opens bool) (n int) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CompositeLit:
			return node.Type == nil || types.ExprString(node.Type) != "live.ReaderConfig"
		case *ast.SelectorExpr:
			name := types.ExprString(node)
			if opens && (name == "kgo.NewClient" || name == "kgo.NewGroupTransactSession") ||
				node.Sel.Name == "PollFetches" || node.Sel.Name == "PollRecords" {
				n++
			}
		}
		return true
	})
	return n
}
