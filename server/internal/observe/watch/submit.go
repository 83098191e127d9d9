package watch

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/clusterhealth"
	"github.com/millrace-io/millrace/server/internal/controller"
)

const (
	// submitTimeout is how long a submission waits for an active controller.
	submitTimeout = 5 * time.Second
	// stopTimeout bounds how long a voter that hangs delays a clean stop.
	stopTimeout = 250 * time.Millisecond
)

// Submit implements api.Findings.
func (f *Watcher) Submit(ctx context.Context, caller controller.Caller, via api.Forwarder, submission []byte) error {
	s, err := finding.ParseSubmission(submission)
	if err != nil {
		return kafka.InvalidRequest.Errorf("%.1000s", err) // it may quote the input
	}
	if err := f.admit(caller, s); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	response, err := via.Forward(ctx, caller, &wire.DescribeClusterRequest{Submission: submission}, 0)
	if err != nil {
		return err
	}
	if r := response.(*wire.DescribeClusterResponse); r.ErrorCode != kafka.None {
		return r.ErrorCode.Errorf("%s", *cmp.Or(r.ErrorMessage, new(string)))
	}
	return nil
}

// admit checks the permissions of a client.
func (f *Watcher) admit(caller controller.Caller, s finding.Submission) error {
	switch {
	case s.Notice != nil:
		return kafka.InvalidRequest.Errorf("only nodes send notices")
	case s.Report != nil:
		return f.admitReport(caller, s.Report)
	case f.node.Parts().Authorizer != nil && !f.node.Parts().Authorizer.Allowed(caller, api.OpAlterConfigs, api.ResCluster, auth.ClusterName):
		return kafka.ClusterAuthorizationFailed.Errorf("muting and forgetting need AlterConfigs on the cluster")
	}
	return nil
}

// admitReport authorizes a service's report by the permissions that the service needs anyway. The roster binds a service's name to a topic, so
// that the writer of another topic cannot report in that name.
func (f *Watcher) admitReport(caller controller.Caller, r *finding.ServiceReport) error {
	onCluster := func(op api.ACLOperation) bool { return f.shows(caller, op, api.ResCluster, auth.ClusterName) }
	writes := func(topic string) bool { return topic != "" && f.shows(caller, api.OpWrite, api.ResTopic, topic) }
	entry, enrolled := f.notes.Load().Services[r.Service]
	backup := finding.ServiceKind(r.Service) == finding.BackupKind
	switch {
	case onCluster(api.OpAlterConfigs), onCluster(api.OpClusterAction), backup && auth.RunsBackups(f.Static, caller.Principal):
		return nil
	case backup:
		return kafka.ClusterAuthorizationFailed.Errorf("the reports of a backup need a user in backup.principals")
	case r.Topic == "":
		return kafka.ClusterAuthorizationFailed.Errorf("the reports of a service without a topic need AlterConfigs on the cluster")
	case !writes(r.Topic):
		return kafka.TopicAuthorizationFailed.Errorf("the reports of %s need Write on the topic %s", r.Service, r.Topic)
	case !f.isTopicOf(caller, r) && !writes(finding.ServicesTopic):
		return kafka.TopicAuthorizationFailed.Errorf("Write on %s does not authorize reports as %s; grant Write on the name %s",
			r.Topic, r.Service, finding.ServicesTopic)
	case enrolled && !writes(entry.Topic):
		return kafka.TopicAuthorizationFailed.Errorf("%s is the name of a service with another topic; `millrace cluster forget` frees it", r.Service)
	}
	return nil
}

// isTopicOf reports whether the topic of a report can be that of its service. Otherwise any producer could invent a service.
func (f *Watcher) isTopicOf(caller controller.Caller, r *finding.ServiceReport) bool {
	switch kind, name, _ := strings.Cut(r.Service, "/"); kind {
	case "registry":
		return name == r.Topic
	case "connect": // the name is that of the workers' group
		return f.shows(caller, api.OpRead, api.ResGroup, name)
	case "mirror":
		return strings.HasPrefix(r.Topic, "mm2-") && strings.HasSuffix(r.Topic, ".internal")
	}
	return false
}

// Decide answers, on a controller, what a node has sent or forwarded. The sender has checked the rights of its client. As with other
// requests, a refusal is in the response, and an error means that the active controller has not decided.
func (f *Watcher) Decide(ctx context.Context, caller controller.Caller, request *wire.DescribeClusterRequest) (wire.Message, int64, error) {
	response := wire.NewDescribeClusterResponse()
	if request.Findings != 0 {
		response.Findings = finding.Response{Nodes: []finding.NodeReport{f.reportWithChecks(ctx)}}.Bytes()
		return response, -1, nil
	}
	offset, err := f.take(ctx, caller, request)
	switch code := kafka.CodeOf(err); code {
	case kafka.None:
		response.Submitted = true
	case kafka.InvalidRequest, kafka.PolicyViolation, kafka.ResourceNotFound:
		response.ErrorCode = code
		response.ErrorMessage = kafka.MessageOf(err)
	default:
		return nil, -1, err
	}
	return response, offset, nil
}

// take carries out a submission, and returns the offset of the metadata that has it.
func (f *Watcher) take(ctx context.Context, caller controller.Caller, request *wire.DescribeClusterRequest) (int64, error) {
	s, err := finding.ParseSubmission(request.Submission)
	if err != nil {
		return -1, kafka.InvalidRequest.Errorf("%.1000s", err) // it may quote the input
	}
	now := time.Now()
	note := func(decide func(clusterhealth.Notes) (clusterhealth.Changes, error)) (int64, error) {
		return f.node.Parts().Controller.UpdateNotes(ctx, caller, request, func(settings map[string]string) (clusterhealth.Changes, error) {
			return decide(clusterhealth.ReadNotes(settings))
		})
	}
	switch {
	case s.Notice != nil:
		if id := s.Notice.Node; f.node.Parts().Loader.Image().Broker(id) != nil || slices.Contains(f.voters(), id) {
			f.watch.Notice(*s.Notice, now)
		}
		return -1, nil
	case s.Mute != nil:
		return note(func(n clusterhealth.Notes) (clusterhealth.Changes, error) {
			return n.Mute(*s.Mute, caller.Principal, now)
		})
	case s.Unmute != nil:
		return note(func(n clusterhealth.Notes) (clusterhealth.Changes, error) { return n.Unmute(*s.Unmute, now) })
	case s.Forget != "":
		offset, err := note(func(n clusterhealth.Notes) (clusterhealth.Changes, error) { return n.Forget(s.Forget) })
		if err == nil {
			f.roster.Forget(s.Forget)
		}
		return offset, err
	}
	if f.node.Parts().Controller.Status().Since.IsZero() {
		return -1, kafka.NotController.Errorf("node %d is not the active controller", f.NodeID)
	}
	runs, err := f.roster.Take(s.Report, now)
	if err != nil {
		return -1, err
	}
	enrol := func(n clusterhealth.Notes) (clusterhealth.Changes, error) { return n.Enrol(s.Report, runs, now) }
	if changes, err := enrol(*f.notes.Load()); len(changes) == 0 { // as for nearly all reports, which so wait for no disk
		return -1, err
	}
	return note(enrol)
}

// notice tells each voter the release, the uptime and the time of this node. A voter that does not take it gets the next one.
func (f *Watcher) notice(ctx context.Context, notice finding.Notice, timeout time.Duration) {
	notice.Node = f.NodeID
	notice.Version = f.Version
	notice.Uptime = time.Since(f.node.Parts().Started)
	notice.ClockMs = time.Now().Add(f.ClockOffset).UnixMilli()
	notice.ConnectionLimit = connectionLimit(f.node.Parts())
	request := &wire.DescribeClusterRequest{Submission: finding.Submission{Notice: &notice}.Bytes()}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, id := range f.voters() {
		if id == f.NodeID {
			f.watch.Notice(notice, time.Now())
		} else {
			wg.Go(func() { f.call(ctx, id, request) })
		}
	}
	wg.Wait()
}

// NoticeStop is the first step of a stop. The metadata does not tell a clean stop from a failure, except of a broker that leads partitions.
func (f *Watcher) NoticeStop(ctx context.Context) error {
	if ctx.Err() == nil && f.node.Err() == nil {
		f.notice(ctx, finding.Notice{Stopping: true}, stopTimeout)
	}
	return nil
}

// endOutgrownMutes has the active controller remove the mutes whose findings have become worse on this node. Otherwise they would hold
// again when the findings recede.
func (f *Watcher) endOutgrownMutes(ctx context.Context) {
	mutes := f.Mutes()
	if len(mutes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	list := f.latest(time.Now()).Findings
	for _, m := range mutes {
		if !m.Outgrown(list) {
			continue
		}
		request := &wire.DescribeClusterRequest{Submission: finding.Submission{Unmute: &m}.Bytes()}
		response, _, err := f.node.Parts().Active.Decide(ctx, controller.Caller{}, request, 0)
		if err == nil && response.(*wire.DescribeClusterResponse).Submitted {
			f.Log.Info("a muted finding of `millrace doctor` is reported again, because it has become worse",
				"code", m.Code, "subject", m.Subject)
		}
	}
}
