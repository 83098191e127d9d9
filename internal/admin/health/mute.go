package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// ErrNoMutes is the error of a cluster that stores neither mutes nor the list of monitored services (the roster).
var ErrNoMutes = errors.New("the cluster keeps no mutes and no list of services: Apache Kafka and earlier releases of Millrace have none")

// Mute excludes the findings with a code from alerts and exit codes. It applies to a subject and all below it, or to all subjects for "". It
// returns the findings that the mute covers now. The mute ends early if they get worse.
func (e *Examiner) Mute(ctx context.Context, code finding.Code, subject string, duration time.Duration) ([]finding.Finding, error) {
	report, err := e.Check(ctx)
	if err != nil {
		return nil, err
	}
	all := report.With()
	mute := finding.NewMute(code, subject, duration, all)
	if err := e.submit(ctx, finding.Submission{Mute: &mute}); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(f finding.Finding) bool { return !mute.Covers(f) }), nil
}

// Unmute ends the mute that was set with a code and a subject.
func (e *Examiner) Unmute(ctx context.Context, code finding.Code, subject string) error {
	return e.submit(ctx, finding.Submission{Unmute: &finding.Mute{Code: code, Subject: subject}})
}

// Forget removes a service from the list of monitored services, so that its missing reports no longer cause a finding.
func (e *Examiner) Forget(ctx context.Context, service string) error {
	return e.submit(ctx, finding.Submission{Forget: service})
}

// submit sends a submission through a broker that supports it. During an upgrade, brokers of an earlier release ignore it.
func (e *Examiner) submit(ctx context.Context, s finding.Submission) error {
	if e.CheckOnly {
		return e.checkSubmission(ctx, s)
	}
	if err := e.enter(ctx); err != nil {
		return err
	}
	defer e.leave()
	l, err := e.takeSnapshot(ctx)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	broker := l.source
	for _, v := range l.reached() {
		if v.responseErr == nil || errors.Is(v.responseErr, errDenied) {
			broker = v
		}
	}
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(finding.SubmissionTag, s.Field())
	response, err := request.RequestWith(ctx, broker)
	if kafkaerr.Unsupported(err) {
		return ErrNoMutes
	}
	if err != nil {
		return kafkaerr.Explain(err)
	}
	if err := kafkaerr.Code(response.ErrorCode, response.ErrorMessage); err != nil {
		return err
	}
	if _, taken := tagOf(&response.UnknownTags, finding.SubmissionTag); !taken {
		return ErrNoMutes
	}
	return nil
}

// checkSubmission compares a submission with the mutes and the roster of the active controller.
func (e *Examiner) checkSubmission(ctx context.Context, s finding.Submission) error {
	report, err := e.Check(ctx)
	ends := func(m finding.Mute) bool { return m.Code == s.Unmute.Code && m.Subject == s.Unmute.Subject }
	switch {
	case err != nil:
		return err
	case !report.Reporting:
		return ErrNoMutes
	case !report.ControllerReported:
		return errors.New("the active controller has not reported its mutes and services")
	case s.Unmute != nil && !slices.ContainsFunc(report.Mutes, ends):
		return fmt.Errorf("no mute has the code %q and the subject %q", s.Unmute.Code, s.Unmute.Subject)
	case s.Forget != "" && !slices.ContainsFunc(report.Services, func(known finding.Service) bool { return known.Name == s.Forget }):
		return fmt.Errorf("the cluster knows no service %q", s.Forget)
	}
	return nil
}
