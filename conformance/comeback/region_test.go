package comeback

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
)

// region is a cluster of one node.
type region struct {
	*node.Node
	t    *testing.T
	name string
}

func startRegion(t *testing.T, name string) *region {
	r := &region{t: t, name: name, Node: node.Format(t, map[string]string{
		"authorizer.class.name":                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                          "User:ANONYMOUS",
		"auto.create.topics.enable":            "false",
		"broker.session.timeout.ms":            "9000",
		"offsets.topic.num.partitions":         "1",
		"transaction.state.log.num.partitions": "1",
	})}
	r.startEmpty(clusterID(name))
	return r
}

// clusterID returns an id that begins with four given characters.
func clusterID(prefix string) string { return prefix + "3nShT-eMCtK--X86sw" }

// newClusterID is the id of a cluster that replaces a lost one.
var newClusterID = clusterID("new-")

// startEmpty starts the node on empty disks, with a cluster id.
func (r *region) startEmpty(id string) {
	require(r.t, os.RemoveAll(r.Dir))
	r.ClusterID = id
	_, err := millrace(r.t, "", "storage", "format", "-t", r.ClusterID, "-c", r.Properties)
	require(r.t, err)
	r.start()
}

func (r *region) start() {
	r.Restart(r.t)
	r.retry("topic list")
}

func require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// millrace returns the standard output of a command. An error has all output.
func millrace(t *testing.T, input string, args ...string) (string, error) {
	out, errOut, err := node.Run(t, input, args...)
	if err != nil {
		err = fmt.Errorf("%v: %w\n%s%s", args, err, out, errOut)
	}
	return out, err
}

// try runs a command in the region.
func (r *region) try(line string, more ...string) (string, error) {
	return millrace(r.t, "", slices.Concat(strings.Fields(line), more, []string{"-b", r.Addr})...)
}

func (r *region) run(line string, more ...string) string {
	r.t.Helper()
	out, err := r.try(line, more...)
	require(r.t, err)
	return out
}

// retry repeats a command until it succeeds.
func (r *region) retry(line string, more ...string) {
	r.t.Helper()
	node.Await(r.t, line, func() error {
		_, err := r.try(line, more...)
		return err
	})
}

func (r *region) produce(topic string, values ...string) {
	r.t.Helper()
	_, err := millrace(r.t, strings.Join(values, "\n")+"\n", "produce", topic, "--registry", "off", "-b", r.Addr)
	require(r.t, err)
}

// state is what the applications of a region depend on. Each field has words that are separated by spaces.
type state struct {
	records string // of orders
	unread  string // those that the group billing has yet to read
	readers string // the users that ACLs name
}

func (r *region) state() (s state, _ error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.Addr))
	require(r.t, err)
	defer client.Close()
	offsets, errOffsets := kadm.NewClient(client).FetchOffsets(r.t.Context(), "billing")
	committed, _ := offsets.Lookup("orders", 0)
	lines, errRecords := r.try("consume orders --registry off --isolation read_committed --format", `%o %v\n`)
	for line := range strings.Lines(lines) {
		var offset int64
		var value string
		_, err := fmt.Sscan(line, &offset, &value)
		require(r.t, err)
		s.records = strings.TrimSpace(s.records + " " + value)
		if offset >= committed.At {
			s.unread = strings.TrimSpace(s.unread + " " + value)
		}
	}
	acls, errACLs := r.try("acl list")
	absent := func(user string) bool { return !strings.Contains(acls, user) }
	s.readers = strings.Join(slices.DeleteFunc([]string{"leaver", "joiner"}, absent), " ")
	return s, errors.Join(errOffsets, errRecords, errACLs)
}

// has returns an error unless the region has a state.
func (r *region) has(want state) error {
	got, err := r.state()
	if err == nil && got != want {
		return fmt.Errorf("%s has %+v, want %+v", r.name, got, want)
	}
	return err
}

func (r *region) await(want state) {
	r.t.Helper()
	node.Await(r.t, "the state of "+r.name, func() error { return r.has(want) })
}
