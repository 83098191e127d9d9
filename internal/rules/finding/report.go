package finding

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Findings travel in two tagged fields of DescribeCluster, which Apache Kafka and earlier releases skip.
//
//	QuestionTag     request: Question, 1 byte                  response: compact length | Response as JSON
//	SubmissionTag   request: compact length | Submission as JSON   response: the byte 1 if it was taken; otherwise the error code says why
const QuestionTag, SubmissionTag = 20001, 20002

const (
	// ReportEvery is how often a service reports. After ReportSilence without a report, its process counts as gone.
	ReportEvery, ReportSilence = 10 * time.Second, 45 * time.Second
	// MaxReport is the size of the largest submission.
	MaxReport = 64 << 10

	maxResponse = 16 << 20
	maxFindings = 256  // in a report
	maxName     = 512  // bytes of a service, a process, a topic or a version
	maxSubject  = 2048 // bytes; an escaped name takes up to three times its length
	maxText     = 1000 // bytes
	maxCount    = 1 << 30
)

// Question asks a node for its findings.
type Question int8

const (
	QueryNode           Question = 1 + iota
	QueryControllersToo          // a broker adds the controllers that its client cannot reach
)

// Field returns the value of the tag.
func (q Question) Field() []byte { return []byte{byte(q)} }

// Response is a node's response to a Question.
type Response struct {
	Nodes  []NodeReport `json:"nodes"` // the node that answers is the first
	Mutes  []Mute       `json:"mutes,omitempty"`
	Denied bool         `json:"denied,omitempty"` // the caller lacks Describe on the cluster
}

// NodeReport has the findings of one node, with the mutes applied.
type NodeReport struct {
	Node     int32     `json:"node"`
	Version  string    `json:"version,omitempty"`
	Active   bool      `json:"active,omitempty"` // it is the active controller, so it has evaluated the metadata and the services
	Findings []Finding `json:"findings"`
	Services []Service `json:"services,omitempty"` // the known services; only from the active controller
	Resting  []int32   `json:"resting,omitempty"`  // the nodes that have stopped cleanly within Grace, from any controller
	Users    *Users    `json:"users,omitempty"`    // only if the metadata log lacks the users of `storage format`

	// These are only for callers with DescribeConfigs on the cluster.
	Checks        Checks          `json:"checks,omitempty"`
	ServiceChecks []ServiceChecks `json:"service_checks,omitempty"` // from the active controller
}

// Users lists the SCRAM users of a node.
type Users struct {
	Offset     int64             `json:"offset"`     // of the node's metadata
	Mechanisms map[string][]int8 `json:"mechanisms"` // by user name
}

// Service is an entry in the active controller's list of the services that report to it.
type Service struct {
	Name      string       `json:"name"`
	State     ServiceState `json:"state"`
	LastHeard time.Time    `json:"last_heard,omitzero"` // by this controller
	Processes int          `json:"processes"`
}

// ServiceState says whether a service reports.
type ServiceState string

const (
	Reporting ServiceState = "reporting"
	Awaited   ServiceState = "awaited" // the active controller is new, and has not heard it yet
	Stopped   ServiceState = "stopped" // cleanly, within Grace
	Silent    ServiceState = "silent"
)

// Bytes encodes the answer.
func (a Response) Bytes() []byte { return encode(a) }

// ParseResponse decodes what Bytes returned.
func ParseResponse(b []byte) (Response, error) {
	var a Response
	if err := decode(b, maxResponse, &a); err != nil {
		return Response{}, fmt.Errorf("the findings of the node are malformed: %w", err)
	}
	return a, nil
}

// ResponseOfField decodes the value of the tag.
func ResponseOfField(field []byte) (Response, error) {
	length, n := binary.Uvarint(field)
	if n <= 0 || length != uint64(len(field)-n)+1 {
		return Response{}, errors.New("the findings of the node are malformed: the length is wrong")
	}
	return ParseResponse(field[n:])
}

// Submission is what a client or a node tells the controllers. Exactly one field is set.
type Submission struct {
	Report *ServiceReport `json:"report,omitempty"`
	Mute   *Mute          `json:"mute,omitempty"`
	// Unmute ends the mute of a code and a subject. With Until, it ends only the mute that has that end.
	Unmute *Mute  `json:"unmute,omitempty"`
	Forget string `json:"forget,omitempty"` // the name of a service
	// Notice is for nodes alone.
	Notice *Notice `json:"notice,omitempty"`
}

// ServiceReport is the whole list of one process of a service.
type ServiceReport struct {
	Service  string    `json:"service"` // KIND/NAME
	Process  string    `json:"process"`
	Topic    string    `json:"topic,omitempty"` // has the state of the service; the right to write to it is the right to report
	Phase    Phase     `json:"phase"`
	Findings []Finding `json:"findings,omitempty"`
	Checks   Checks    `json:"checks,omitempty"`
}

// Phase says what a report means for the roster.
type Phase string

const (
	Running  Phase = "running"  // enters the service in the roster
	Stopping Phase = "stopping" // the last report of a clean stop
	OneOff   Phase = "one-off"  // the findings count, but the roster does not change: a single run, or a start that is not done
)

// ServicesTopic is the name on which a service without a topic needs the right to write. No such topic has to exist, so the right gives
// the clients of a proxy or a console nothing else.
const ServicesTopic = "_millrace-services"

// BackupKind is the kind of service that has a right of its own.
const BackupKind = "backup"

var serviceKinds = []string{BackupKind, "connect", "console", "mirror", "registry", "rest-proxy"}

// ServiceKind returns the first part of a service's name.
func ServiceKind(service string) string {
	kind, _, _ := strings.Cut(service, "/")
	return kind
}

// Notice is what a node tells each voter about itself, every ReportEvery and at a clean stop.
type Notice struct {
	Node     int32         `json:"node"`
	Version  string        `json:"version"`
	Uptime   time.Duration `json:"uptime"`
	Stopping bool          `json:"stopping,omitempty"`
	// ClockMs is the node's time in Unix milliseconds. Releases up to 0.5.0 send none.
	ClockMs int64 `json:"clock_ms,omitempty"`
	// ConnectionLimit is the sentence of the node's NodeConnectionLimit, which clients cannot fetch from a node that accepts none.
	ConnectionLimit string `json:"connection_limit,omitempty"`
}

// Bytes encodes the submission. It leaves out the mildest findings of a report that would be too large.
func (s Submission) Bytes() []byte {
	if s.Report == nil {
		return encode(s)
	}
	report := *s.Report
	s.Report = &report
	report.Checks = report.Checks.bounded()
	report.Findings = slices.Clone(report.Findings)
	Sort(report.Findings)
	report.Findings = report.Findings[:min(len(report.Findings), maxFindings)]
	for i := range report.Findings {
		f := &report.Findings[i]
		f.Text = oneLine(f.Text, maxText)
		f.Remedy = "" // the node has its own
	}
	for {
		b := encode(s)
		if len(b) <= MaxReport || len(report.Findings) == 0 {
			return b
		}
		report.Findings = report.Findings[:len(report.Findings)*7/8]
	}
}

// Field returns the value of the tag.
func (s Submission) Field() []byte {
	b := s.Bytes()
	return append(binary.AppendUvarint(nil, uint64(len(b))+1), b...)
}

// ParseSubmission decodes and checks what Bytes returned. The findings of a report are safe to show afterwards.
func ParseSubmission(b []byte) (Submission, error) {
	var s Submission
	if err := decode(b, MaxReport, &s); err != nil {
		return Submission{}, fmt.Errorf("the submission is malformed: %w", err)
	}
	if err := s.check(); err != nil {
		return Submission{}, err
	}
	return s, nil
}

func (s Submission) check() error {
	var results []error
	if s.Report != nil {
		results = append(results, s.Report.check())
	}
	if s.Mute != nil {
		results = append(results, s.Mute.check())
	}
	if s.Unmute != nil {
		results = append(results, checkText("the subject", s.Unmute.Subject, maxSubject))
	}
	if s.Forget != "" {
		results = append(results, checkText("the name of the service", s.Forget, maxName))
	}
	if s.Notice != nil {
		s.Notice.ConnectionLimit = oneLine(s.Notice.ConnectionLimit, maxText)
		results = append(results, checkText("the version", s.Notice.Version, maxName))
	}
	if len(results) != 1 {
		return errors.New("a submission has exactly one of report, mute, unmute and forget")
	}
	return results[0]
}

func (r *ServiceReport) check() error {
	err := errors.Join(
		checkText("the name of the service", r.Service, maxName),
		checkText("the name of the process", r.Process, maxName),
		checkText("the topic", r.Topic, maxName),
	)
	kind, name, _ := strings.Cut(r.Service, "/")
	switch {
	case err != nil:
		return err
	case name == "" || !slices.Contains(serviceKinds, kind):
		return fmt.Errorf("the name of a service is KIND/NAME with one of the kinds %s, not %q", strings.Join(serviceKinds, ", "), r.Service)
	case r.Phase != Running && r.Phase != Stopping && r.Phase != OneOff:
		return errors.New("the phase of a report is running, stopping or one-off")
	case len(r.Findings) > maxFindings:
		return fmt.Errorf("a report has at most %d findings", maxFindings)
	case len(r.Checks) > maxChecks:
		return fmt.Errorf("a report has at most %d checks", maxChecks)
	}
	r.Checks = r.Checks.bounded()
	for i, f := range r.Findings {
		r.Findings[i] = r.accept(f)
	}
	return nil
}

// accept returns a finding of the service as the cluster shows it. Operators paste remedies, so those come from this process's catalogue.
func (r *ServiceReport) accept(sent Finding) Finding {
	f := New(sent.Code, oneLine(sent.Subject, maxSubject), oneLine(sent.Text, maxText))
	if !r.owns(sent.Code) {
		text := fmt.Sprintf("%s reports %s, which this node does not know of a service: %s", r.Service, oneLine(string(sent.Code), 64), f.Text)
		f = New(CheckUnknown, Subject("service", r.Service), oneLine(text, maxText))
	}
	if sent.Severity == Note {
		f.Severity = Note
	}
	f.Count = min(max(sent.Count, 1), maxCount)
	if year := sent.Since.Year(); year > 1970 && year < 9999 { // JSON has no other years in some zones
		f.Since = sent.Since.UTC()
	}
	return f
}

// owns reports whether the service may raise a code.
func (r *ServiceReport) owns(code Code) bool {
	switch family, _, _ := strings.Cut(string(code), "."); family {
	case "backup":
		return code.Known() && ServiceKind(r.Service) == BackupKind
	case "access":
		return code == AccessWildcardACL || code == AccessCertificateExpires
	case "capture", "check", "connect", "connector", "mirror", "registry", "service":
		return code.Known() && code != ServiceSilent
	}
	return false
}

func checkText(what, text string, limit int) error {
	if text != oneLine(text, limit) {
		return fmt.Errorf("%s has control characters, or more than %d bytes", what, limit)
	}
	return nil
}

// oneLine replaces control characters by spaces, and cuts the text to at most this many bytes.
func oneLine(text string, limit int) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
	if len(text) <= limit {
		return text
	}
	for !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit]
}

func encode[T Response | Submission](v T) []byte {
	b, _ := json.Marshal(v) // only a year beyond 9999 fails, and the receiver refuses the empty result
	return b
}

func decode[T Response | Submission](b []byte, limit int, into *T) error {
	if len(b) > limit {
		return fmt.Errorf("%d bytes are more than the limit of %d", len(b), limit)
	}
	return json.Unmarshal(b, into)
}
