package lint

import (
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"
)

// A client that outlives a request uses the consumer, the reader or the writer of internal/client/live, and has a row in
// cmd/millrace/internal/lifetest. A plain client of kgo does not survive a topic that is deleted and created again.
// These lists have the files that open or poll a plain client.

// harmlessClients end with their request, send only administrative requests, are opened for a live.Consumer, a
// live.Reader or a scan.Tail, or are replaced with their topic.
var harmlessClients = []string{
	"client/client.go", // the calling program owns them
	"cmd/millrace/internal/kafkatools/recordtools/consumerperf.go",
	"internal/connect/store/topics.go",
	"connect/worker/api.go",
	"connect/worker/clients.go",
	"connect/worker/replay.go",
	"internal/services/console/console.go",
	"internal/services/console/group_explain.go",
	"mirror/cluster_clients.go",
	"mirror/maker.go",
	"internal/services/registry/journal.go",
	"internal/services/restproxy/instance.go",
	"internal/services/restproxy/restproxy.go",
	"streams/instance.go",
	"streams/restore.go",
}

// transactionalClients cannot be replaced within a transaction, so they are no live.Writer. Their owners open another after an error.
var transactionalClients = []string{
	"connect/worker/exact.go",
	"connect/worker/leader.go",
	"connect/worker/views.go", // a resident view has no transactions, but also needs the offsets of its records, and starts again after an error
}

// services are the directories of the programs that are clients.
var services = []string{"client", "cmd", "connect", "mirror", "registry", "streams", "internal/connect", "internal/connectors",
	"internal/schema", "internal/services/console", "internal/services/registry", "internal/services/restproxy", "internal/sql", "internal/values"}

func TestLongLivedClientsUseTheReaderAndTheWriter(t *testing.T) {
	// Commands open many clients for one request each; those that last also poll.
	uses := func(path string, file *ast.File) bool { return usesPlainClient(file, !strings.HasPrefix(path, "cmd/")) }
	onlyListed(t, services, slices.Concat(harmlessClients, transactionalClients), uses, "opens or polls a plain client: use internal/client/live")
}

// onlyListed requires that the files which break a rule are exactly those of a list.
func onlyListed(t *testing.T, dirs, listed []string, breaks func(path string, file *ast.File) bool, complaint string) {
	found := map[string]bool{}
	eachFile(t, dirs, func(path string, file *ast.File) { found[path] = breaks(path, file) })
	for _, path := range slices.Sorted(maps.Keys(found)) {
		if found[path] && !slices.Contains(listed, path) {
			t.Errorf("%s %s", path, complaint)
		}
	}
	for _, path := range listed {
		if !found[path] {
			t.Errorf("%s is listed as an exception, but needs none", path)
		}
	}
}

// usesPlainClient reports whether a file polls a client, or opens one outside the configuration of a reader or a member.
func usesPlainClient(file *ast.File, opens bool) (found bool) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CompositeLit:
			return node.Type == nil || !slices.Contains([]string{"live.ReaderConfig", "live.Membership"}, types.ExprString(node.Type))
		case *ast.SelectorExpr:
			name := types.ExprString(node)
			if opens && (name == "transport.NewClient" || name == "transport.NewGroupTransactSession") ||
				node.Sel.Name == "PollFetches" || node.Sel.Name == "PollRecords" {
				found = true
			}
		}
		return true
	})
	return found
}

// withoutTransport has the files whose clients never connect, or serve tests.
var withoutTransport = []string{
	"cmd/millrace/internal/serve/reports.go",
	"internal/client/live/callbacks.go",
	"internal/client/live/writer.go",
	"internal/client/transport/client.go",
	"internal/client/unpack/readahead.go",
	"internal/dev/tenancytest/cluster.go",
}

// A client that kgo creates directly never finishes a large fetch on a slow network, and waits 40 s for a silent broker.
func TestEveryClientHandlesSlowAndSilentBrokers(t *testing.T) {
	constructors := []string{"kgo.NewClient", "kgo.NewGroupTransactSession", "kadm.NewOptClient"}
	creates := func(_ string, file *ast.File) bool {
		for node := range ast.Preorder(file) {
			if name, is := node.(*ast.SelectorExpr); is && slices.Contains(constructors, types.ExprString(name)) {
				return true
			}
		}
		return false
	}
	onlyListed(t, append(slices.Clone(services), "internal"), withoutTransport, creates, "creates a client with kgo: use internal/client/transport")
}

// A loop that polls until a record's offset reaches an end waits for ever if the last offsets have no record. Such a loop has one of
// three signs: it keeps markers, it polls in a file that asks for ends, or it sends fetches of its own.

// withoutTail says why a file with such a sign does not read through scan.Tail.
var withoutTail = map[string]string{
	"cmd/millrace/internal/kafkatools/recordtools/consolesource.go": "it has no end",

	"cmd/millrace/internal/records/consume.go": "Tail.Skip finds its ends",
	"internal/connect/store/topics.go":         "Tail.Sync finds its ends",
	"internal/services/backup/cluster_logs.go": "it copies the bytes of batches, of many topics in one request",
	"internal/admin/canary/consume.go":         "it has no end",
	"internal/admin/groups/age.go":             "it wants one timestamp of each partition, and does without it after a timeout",
	"internal/client/live/fetcher.go":          "it has no end",
	"internal/client/live/reader.go":           "it has no end",
	"internal/client/scan/fetch.go":            "it fetches for Tail",
	"internal/client/scan/tail_round.go":       "it is Tail",
	"internal/client/unpack/refusal.go":        "it decodes two batches of its own",
	"mirror/provenance_subscribe.go":           "it has no end",
	"mirror/connector_source.go":               "it has no end",
	"internal/services/registry/journal.go":    "Tail.Sync finds its ends",
	"streams/commit.go":                        "Tail.Skip finds its ends",
	"streams/topics.go":                        "it has no end",
}

func TestOnlyTailReadsUpToAnEnd(t *testing.T) {
	unused := maps.Clone(withoutTail)
	eachFile(t, append(slices.Clone(services), "internal"), func(path string, file *ast.File) {
		if !mayReadUpToAnEnd(file) {
			return
		}
		delete(unused, path)
		if withoutTail[path] == "" {
			t.Errorf("%s seems to read a partition up to its end: use scan.Tail, or give the reason in withoutTail", path)
		}
	})
	for path := range unused {
		t.Errorf("withoutTail names %s, which needs no reason", path)
	}
}

func mayReadUpToAnEnd(file *ast.File) bool {
	used := map[string]bool{}
	ast.Inspect(file, func(node ast.Node) bool {
		if node, is := node.(*ast.SelectorExpr); is {
			used[node.Sel.Name], used[types.ExprString(node)] = true, true
		}
		return true
	})
	uses := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return used[name] })
	}
	keepsMarkers := uses("kgo.KeepControlRecords") || uses("live.ReaderConfig") && !uses("live.Sharing")
	pollsToEnds := uses("Poll", "PollFetches", "PollRecords") && uses("ListEndOffsets", "ListCommittedOffsets", "Spans", "TimestampLatest")
	fetches := uses("kmsg.FetchRequest", "kmsg.NewPtrFetchRequest", "kmsg.NewFetchRequest", "kgo.ProcessFetchPartition")
	return keepsMarkers || pollsToEnds || fetches
}
