package server

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/vfs"
	"github.com/millrace-io/millrace/server/offline"
)

func TestTheRightsToFindings(t *testing.T) {
	s := started(t, on(t, vfs.NewMem(), "log.dirs", "/a", "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"sasl.enabled.mechanisms", "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_reader="right" user_worker="right";`,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS",
		"backup.principals", "User:keeper"))
	admin := kadm.NewClient(clientOf(t, s))
	for user, acl := range map[string]*kadm.ACLBuilder{
		"reader":   kadm.NewACLs().Clusters().Operations(kadm.OpDescribe),
		"operator": kadm.NewACLs().Clusters().Operations(kadm.OpAlterConfigs),
		"worker":   kadm.NewACLs().Topics("configs").Groups("c").Operations(kadm.OpWrite, kadm.OpRead),
		"service":  kadm.NewACLs().Topics(finding.ServicesTopic, "mm2-offsets.a.internal").Operations(kadm.OpWrite),
		"other":    kadm.NewACLs().Topics("orders").Operations(kadm.OpWrite),
	} {
		created, err := admin.CreateACLs(t.Context(), acl.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+user).AllowHosts())
		if err != nil || created[0].Err != nil {
			t.Fatal(created, err)
		}
	}
	as := func(user string) controller.Caller {
		return controller.Caller{Principal: "User:" + user, Host: "127.0.0.1"}
	}
	report := func(service, topic string) finding.Submission {
		return finding.Submission{Report: &finding.ServiceReport{Service: service, Topic: topic, Phase: finding.Running,
			Findings: []finding.Finding{finding.New(finding.CheckUnknown, "falcon", "")}}}
	}
	mute := finding.Submission{Mute: new(finding.NewMute(finding.CheckUnknown, "", time.Hour, nil))}
	for _, c := range []struct {
		user string
		sent finding.Submission
		want kafka.ErrorCode
	}{
		{"reader", report("connect/c", "configs"), kafka.TopicAuthorizationFailed},
		{"worker", report("connect/c", "configs"), kafka.None},
		{"other", report("connect/c", "orders"), kafka.TopicAuthorizationFailed},
		{"other", report("connect/new", "orders"), kafka.TopicAuthorizationFailed},
		{"other", report("registry/_schemas", "orders"), kafka.TopicAuthorizationFailed},
		{"other", report("mirror/a->b", "orders"), kafka.TopicAuthorizationFailed},
		{"other", report("console/new", "orders"), kafka.TopicAuthorizationFailed},
		{"other", report("registry/orders", "orders"), kafka.None},
		{"service", report("mirror/a->b", "mm2-offsets.a.internal"), kafka.None},
		{"service", report("console/new", finding.ServicesTopic), kafka.None},
		{"worker", report("console/c", ""), kafka.ClusterAuthorizationFailed},
		{"operator", report("console/c", ""), kafka.None},
		{"worker", report("backup/b", "configs"), kafka.ClusterAuthorizationFailed},
		{"keeper", report("backup/b", ""), kafka.None},
		{"keeper", report("console/c", ""), kafka.ClusterAuthorizationFailed},
		{"reader", mute, kafka.ClusterAuthorizationFailed},
		{"operator", mute, kafka.None},
		{"reader", finding.Submission{Unmute: mute.Mute}, kafka.ClusterAuthorizationFailed},
		{"worker", finding.Submission{Forget: "connect/c"}, kafka.ClusterAuthorizationFailed},
		{"operator", finding.Submission{Forget: "connect/c"}, kafka.None},
		{"operator", finding.Submission{Notice: &finding.Notice{Node: 1, Stopping: true}}, kafka.InvalidRequest},
	} {
		if err := s.node.findings.Submit(t.Context(), as(c.user), s.node.broker, c.sent.Bytes()); kafka.CodeOf(err) != c.want {
			t.Errorf("%s sends %s: %v, want %v", c.user, c.sent.Bytes(), err, c.want)
		}
	}
	s.node.findings.CheckCluster(t.Context(), new(finding.Round)) // in place of the next round

	for user, sees := range map[string]bool{"reader": true, "worker": false} {
		text := s.node.findings.Respond(t.Context(), as(user), int8(finding.QueryNode))
		if answer, _ := finding.ParseResponse(text); answer.Denied == sees || strings.Contains(string(text), "falcon") != sees {
			t.Errorf("%s gets %s", user, text)
		}
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for login, want := range map[string]int{"": 401, "worker:right@": 403, "reader:right@": 200} {
		answer, err := client.Get("http://" + login + s.HTTPAddr().String() + "/findings")
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if answer.StatusCode != want || strings.Contains(string(text), "falcon") != (want == 200) {
			t.Errorf("with the login %q: %d %s", login, answer.StatusCode, text)
		}
	}
	_, page := ask(t, s, "/metrics")
	for _, want := range []string{`{code="check.unknown",muted="true",severity="unknown"} 1`, `{code="node.down",muted="false",severity="warning"} 0`} {
		if !strings.Contains(page, "millrace_findings"+want) {
			t.Errorf("the gauge lacks %s", want)
		}
	}
}

func TestExportLeavesTheRosterAndTheMutesOut(t *testing.T) {
	disk := vfs.NewMem()
	s := started(t, on(t, disk, "log.dirs", "/a"))
	for _, sent := range []finding.Submission{
		{Report: &finding.ServiceReport{Service: "backup/falcon", Phase: finding.Running}},
		{Mute: new(finding.NewMute(finding.NodeDown, "node/falcon", time.Hour, nil))},
	} {
		if err := s.node.findings.Submit(t.Context(), controller.Caller{}, s.node.broker, sent.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	o := offline.ExportOptions{FS: disk, To: []string{"/out"}, Node: offline.FormatOptions{NodeID: 1, LogDirs: []string{"/a"}, MetadataLogDir: "/a"}}
	if _, err := offline.Export(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{"/a/__cluster_metadata-0/": true, "/out/__cluster_metadata-0/": false} {
		entries, _ := disk.ReadDir(dir)
		found := false
		for _, e := range entries {
			data, _ := vfs.ReadFile(disk, dir+e.Name())
			found = found || strings.Contains(string(data), "falcon")
		}
		if len(entries) == 0 || found != want {
			t.Errorf("%s has %d files; they have the notes: %t", dir, len(entries), found)
		}
	}
}
