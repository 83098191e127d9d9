package registry_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// comesTo repeats a request until its answer has a text.
func (i *instance) comesTo(t *testing.T, method, path, body, want string) {
	t.Helper()
	for deadline := time.After(time.Minute); ; {
		_, answer := i.do(t, method, path, body)
		if strings.Contains(answer, want) {
			return
		}
		select {
		case <-deadline:
			testrun.TimedOut(t, "%s %s: %s, want %s", method, path, answer, want)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// The registry here runs before the link is made, as in `millrace up`. Its own empty topic gives way to the copy.
func TestALinkedTopicIsReadUntilItIsPromoted(t *testing.T) {
	t.Parallel()
	source, target := kafkatest.Start(t), kafkatest.Start(t)
	theirs, ours := start(t, source, nil), start(t, target, nil)
	schema := func(kind string) string { return fmt.Sprintf(`{"schema": "\"%s\""}`, kind) }
	theirs.comesTo(t, "POST", "/subjects/a/versions", schema("string"), `"id":1`)

	client := target.Client()
	if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), "_schemas"); err != nil {
		t.Fatal(err)
	}
	link, err := links.Create(t.Context(), client, "eu", map[string]string{"bootstrap.servers": source.Addrs()[0], "link.topics": "_schemas"}, false)
	if err != nil {
		t.Fatal(err)
	}
	theirs.comesTo(t, "POST", "/subjects/b/versions", schema("int"), `"id":2`)
	ours.comesTo(t, "GET", "/schemas/ids/2", "", "int")
	ours.comesTo(t, "GET", "/mode", "", "READONLY")
	ours.comesTo(t, "POST", "/subjects/a/versions", schema("string"), `"id":1`)
	ours.comesTo(t, "POST", "/subjects/c/versions", schema("long"), "`millrace link promote eu _schemas`")

	if _, err := link.Promote(t.Context(), links.Choice{Force: true}, 0, nil); err != nil {
		t.Fatal(err)
	}
	ours.comesTo(t, "GET", "/mode", "", "READWRITE")
	if _, answer := ours.do(t, "POST", "/subjects/c/versions", schema("long")); !strings.Contains(answer, `"id":3`) {
		t.Errorf("the first schema here gets %s", answer)
	}
}

// A promoted topic without schemas has one control record. A registry that passed over it would wait for the end of the topic for ever.
func TestStartOnAPromotedTopicWithoutSchemas(t *testing.T) {
	t.Parallel()
	source, target := kafkatest.Start(t), kafkatest.Start(t)
	source.CreateTopic("_schemas", 1, "cleanup.policy", "compact")
	settings := map[string]string{"bootstrap.servers": source.Addrs()[0], "link.topics": "_schemas"}
	link, err := links.Create(t.Context(), target.Client(), "eu", settings, false)
	if err == nil {
		_, err = link.Refresh(t.Context())
	}
	if err == nil {
		_, err = link.Promote(t.Context(), links.Choice{Force: true}, 0, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	start(t, target, nil).comesTo(t, "POST", "/subjects/a/versions", `{"schema": "\"int\""}`, `"id":1`)
}
