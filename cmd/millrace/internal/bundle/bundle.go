// Package bundle writes the file of `doctor --bundle`: what a bug report needs, without records and without secrets.
//
//	summary.json           the versions, the nodes, and each part that is missing, with the reason
//	findings.json          the findings, and the services that report
//	quorum.json            the voters and observers of the metadata
//	topics.json            leaders and replicas, and the settings that were set
//	nodes/ID/settings.json
//	nodes/ID/metrics.txt
//	nodes/ID/{cpu,heap,goroutines}.pprof, stacks.txt
//
// Nothing is copied whole and then cleaned. Each file is made of types of this package, and allowed.go lists the texts that they may hold.
// The bundle uses only the Kafka protocol, so it needs the same address and credentials as `doctor`.
package bundle

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/version"
)

// Bundle is a file that is being written.
type Bundle struct {
	file *os.File
	kept bool // the file is complete

	mu      sync.Mutex
	archive *zip.Writer
	failed  error // of the first write
	missing []gap
}

// gap describes data that could not be collected for the bundle.
type gap struct {
	Node *int32 `json:"node,omitempty"`
	Part string `json:"part"`
	Why  string `json:"why"`
}

// everything is the value of gap.Part for a node that did not answer.
const everything = "everything"

// summary is the content of summary.json.
type summary struct {
	Created   time.Time `json:"created"`
	Millrace  string    `json:"millrace"` // the version of the command
	Platform  string    `json:"platform"` // of the command
	ClusterID string    `json:"clusterId"`
	Nodes     []*node   `json:"nodes"`
	Missing   []gap     `json:"missing"`
}

// Create creates the file, so that a wrong path is known before the cluster is asked. The caller calls Close.
func Create(path string) (*Bundle, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("--bundle: %s exists; remove it, or name another file", path)
	}
	if err != nil {
		return nil, fmt.Errorf("--bundle: %w", err)
	}
	return &Bundle{file: file, archive: zip.NewWriter(file), missing: []gap{}}, nil
}

// Close removes a file that is not complete.
func (b *Bundle) Close() {
	if !b.kept {
		b.file.Close()
		os.Remove(b.file.Name())
	}
}

// Write collects everything, and tells the user what is missing. The report is nil if the check has failed with checkErr: a cluster
// in that state needs a bundle most.
func (b *Bundle) Write(ctx context.Context, client *kgo.Client, report *health.Report, checkErr error, user io.Writer) error {
	fmt.Fprintf(user, "Collecting the bundle; each node is profiled for %v.\n", cpuTime)
	s := summary{Created: time.Now().UTC(), Millrace: version.Current(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if report == nil {
		b.lacks(nil, "findings", checkErr)
	} else {
		b.addJSON("findings.json", findingsOf(report))
	}
	nodes := nodeSet{}
	s.ClusterID = b.addCluster(ctx, client, nodes)
	s.Nodes = nodes.sorted()
	b.addNodes(ctx, client, s.Nodes)
	if err := ctx.Err(); err != nil {
		return err
	}
	slices.SortStableFunc(b.missing, func(x, y gap) int {
		return cmp.Compare(*cmp.Or(x.Node, new(int32(-1))), *cmp.Or(y.Node, new(int32(-1))))
	})
	s.Missing = b.missing
	b.addJSON("summary.json", s)
	if err := errors.Join(b.failed, b.archive.Close(), b.file.Close()); err != nil {
		return fmt.Errorf("--bundle: %w", err)
	}
	b.kept = true
	for _, line := range sentences(b.missing) {
		fmt.Fprintln(user, line)
	}
	fmt.Fprintf(user, "Wrote %s. It has no records and no secrets; it has the names of hosts, topics and groups.\n", b.file.Name())
	return nil
}

// sentences has one line for the parts of a node that are missing for the same reason.
func sentences(gaps []gap) (lines []string) {
	for len(gaps) > 0 {
		first, parts := gaps[0], []string{}
		for len(gaps) > 0 && gaps[0].Node == first.Node && gaps[0].Why == first.Why {
			parts = append(parts, gaps[0].Part)
			gaps = gaps[1:]
		}
		switch what := strings.Join(parts, ", "); {
		case first.Node == nil:
			lines = append(lines, fmt.Sprintf("Missing: %s: %s", what, first.Why))
		case what == everything:
			lines = append(lines, fmt.Sprintf("Node %d did not answer: %s", *first.Node, first.Why))
		default:
			lines = append(lines, fmt.Sprintf("Missing of node %d: %s: %s", *first.Node, what, first.Why))
		}
	}
	return lines
}

func (b *Bundle) add(name string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w, err := b.archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
	if err == nil {
		_, err = w.Write(data)
	}
	b.failed = cmp.Or(b.failed, err)
}

func (b *Bundle) addJSON(name string, value any) {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		b.lacks(nil, name, err)
		return
	}
	b.add(name, append(data, '\n'))
}

// lacks notes a part that is missing, of a node or of the cluster.
func (b *Bundle) lacks(of *node, part string, why error) {
	g := gap{Part: part, Why: redact.Text(kafkaerr.Explain(why).Error())}
	if errors.Is(why, context.DeadlineExceeded) {
		g.Why = "no answer in time"
	}
	if of != nil {
		g.Node = &of.ID
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.missing = append(b.missing, g)
}
