package node_test

import (
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// script has commands that succeed and commands that fail. It states no results, because the last release defines them.
const script = `topic create orders --partitions 2 -o json
topic create orders
topic create orders --if-not-exists
topic create wide --replication-factor 9
topic create orders --no-such-flag
topic create
topic alter orders --partitions 3
topic alter orders --partitions 1
produce orders
topic list -o json
topic describe orders -o json
topic describe absent
consume orders -o json
consume orders --group billing --from start --count 1
consume absent
export orders
group list -o json
group describe billing -o json
group describe absent
group reset billing --to start --dry-run -o json
group delete billing
group delete billing
config set topic orders retention.ms=86400000
config set topic orders no.such.key=1
config describe topic orders -o json
config get topic orders retention.ms
acl allow alice read topic:orders
acl list -o json
acl explain alice read topic:orders -o json
acl explain alice write topic:orders
acl remove alice read topic:orders
user list -o json
user remove absent
quota list -o json
txn list -o json
link status absent
cluster info -o json
cluster status
cluster verify
topic delete orders --yes
topic delete orders --yes`

// A script that was written for the last release gets the same exit codes, and finds the same JSON fields.
func TestUpgradeKeepsScriptsWorking(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	current := node.Binary(t)
	t.Parallel()
	previousNode, currentNode := startRelease(t, previous, 1).addrs[0], startRelease(t, current, 1).addrs[0]
	for line := range strings.SplitSeq(script, "\n") {
		want, got := runLine(t, previous, line+" -b "+previousNode), runLine(t, current, line+" -b "+currentNode)
		t.Logf("%s: exit code %d, %d fields", line, want.exitCode, len(want.fields))
		if got.exitCode != want.exitCode {
			t.Errorf("%s: the exit code has changed from %d to %d\n%s", line, want.exitCode, got.exitCode, got.output)
		}
		for _, field := range want.fields {
			if !slices.Contains(got.fields, field) {
				t.Errorf("%s: the field %s is missing\n%s", line, field, got.output)
			}
		}
	}
}

type outcome struct {
	exitCode int
	fields   []string
	output   string
}

func runLine(t *testing.T, binary, line string) outcome {
	t.Helper()
	out, errOut, err := process.RunInput(time.Minute, "one\ntwo\n", binary, strings.Fields(line)...)
	result := outcome{output: out + errOut}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		result.exitCode = exit.ExitCode()
	} else if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	for object := range strings.Lines(out) {
		result.fields = append(result.fields, fieldsOf("", []byte(object))...)
	}
	slices.Sort(result.fields)
	result.fields = slices.Compact(result.fields)
	return result
}

// fieldsOf returns the paths of all fields in a JSON value. Other text has none.
func fieldsOf(path string, value json.RawMessage) (fields []string) {
	var object map[string]json.RawMessage
	var array []json.RawMessage
	switch {
	case json.Unmarshal(value, &object) == nil:
		for name, member := range object {
			fields = append(fields, path+"."+name)
			fields = append(fields, fieldsOf(path+"."+name, member)...)
		}
	case json.Unmarshal(value, &array) == nil:
		for _, element := range array {
			fields = append(fields, fieldsOf(path+"[]", element)...)
		}
	}
	return fields
}
