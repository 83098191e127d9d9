package finding

import (
	"encoding/binary"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
)

func reportOf(findings ...Finding) Submission {
	return Submission{Report: &ServiceReport{Service: "connect/configs", Process: "p", Phase: Running, Findings: findings}}
}

func TestAServiceCannotChooseWhatOperatorsPaste(t *testing.T) {
	s, err := ParseSubmission([]byte(`{"report":{"service":"connect/c","phase":"running","findings":[
		{"code":"check.unknown","severity":"error","subject":"a","text":"one\n\u001b[2Jtwo","remedy":"run this","count":-4,
			"muted_until":"2999-01-01T00:00:00Z"},
		{"code":"node.down","subject":"node/1","text":"forged"},
		{"code":"service.silent"}, {"code":"backup.stalled"}, {"code":"connector.of_a_later_release"}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := s.Report.Findings[0], New(CheckUnknown, "a", "one  [2Jtwo"); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	for _, f := range s.Report.Findings[1:] {
		if f.Code != CheckUnknown || f.Subject != "service/connect%2Fc" {
			t.Errorf("a code that is not the service's is shown as %+v", f)
		}
	}
}

func TestALargeReportKeepsItsWorstFindings(t *testing.T) {
	mild := New(CheckUnknown, "mild", strings.Repeat("é", 4000))
	mild.Severity = Note
	s, err := ParseSubmission(reportOf(append(slices.Repeat([]Finding{mild}, 1000), New(CheckUnknown, "worst", ""))...).Bytes())
	if err != nil || len(s.Report.Findings) < 20 || s.Report.Findings[0].Subject != "worst" {
		t.Fatalf("%v, %.200v", err, s.Report)
	}
}

func TestSubmissionsThatAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:                         "exactly one",
		`{"forget":"a","notice":{}}`: "exactly one",
		`[`:                          "malformed",
		`{"forget":"` + strings.Repeat("a", MaxReport) + `"}`:              "limit",
		`{"report":{"service":"toaster/a","phase":"running"}}`:             "KIND/NAME",
		`{"report":{"service":"backup/","phase":"running"}}`:               "KIND/NAME",
		`{"report":{"service":"backup/a\u001b","phase":"running"}}`:        "control characters",
		`{"report":{"service":"backup/a"}}`:                                "phase",
		`{"mute":{"code":"node.down"}}`:                                    "at most 30 days",
		`{"mute":{"code":"node.down","for":9000000000000000}}`:             "at most 30 days",
		`{"mute":{"code":"node.asleep","for":1}}`:                          "does not know the code",
		`{"mute":{"code":"node.down","for":1,"subject":"node/1\nnode/2"}}`: "control characters",
	} {
		if _, err := ParseSubmission([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.70s: %v, want %q", text, err, want)
		}
	}
}

func FuzzSubmission(f *testing.F) {
	f.Add(reportOf(Finding{Code: CheckUnknown, Subject: "a", Text: "b", Since: noon}).Bytes())
	f.Add(Submission{Mute: new(NewMute(NodeDown, "node/1", time.Hour, nil))}.Bytes())
	f.Add(Submission{Notice: &Notice{Node: 1, Version: "v1"}}.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := ParseSubmission(b)
		if err != nil || s.Report == nil {
			return
		}
		for _, f := range s.Report.Findings {
			if !f.Code.Known() || f.Count < 1 || f.Remedy != f.Code.Kind().RemedyFor(f.Subject) ||
				strings.ContainsFunc(f.Subject+f.Text+f.Remedy, unicode.IsControl) {
				t.Errorf("accepted %+v", f)
			}
		}
		if _, err := ParseResponse(Response{Nodes: []NodeReport{{Findings: s.Report.Findings}}}.Bytes()); err != nil {
			t.Errorf("the findings spoil the answer of a node: %v", err)
		}
	})
}

func FuzzAnswer(f *testing.F) {
	answer := Response{Nodes: []NodeReport{{Node: 1, Active: true, Findings: []Finding{New(NodeDown, "node/2", "it is down")}}}}
	b := answer.Bytes()
	field := append(binary.AppendUvarint(nil, uint64(len(b))+1), b...)
	if got, err := ResponseOfField(field); err != nil || !reflect.DeepEqual(got, answer) {
		f.Fatalf("%+v, %v", got, err)
	}
	f.Add(field)
	f.Fuzz(func(t *testing.T, field []byte) {
		if got, err := ResponseOfField(field); err != nil && !reflect.DeepEqual(got, Response{}) {
			t.Errorf("a part of a malformed answer is returned: %+v", got)
		}
	})
}

func TestChecksOfAServiceAreBounded(t *testing.T) {
	checks := Checks{CheckTLS: nil}
	for range 1000 {
		checks.Fail(CheckPasswords, "line\n%1000s", "")
	}
	s, err := ParseSubmission(Submission{Report: &ServiceReport{Service: "connect/a", Phase: Running, Checks: checks}}.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	_, evaluated := s.Report.Checks[CheckTLS]
	if got := s.Report.Checks[CheckPasswords]; !evaluated || strings.Contains(got[0], "\n") || got[len(got)-1] != "and 995 more" {
		t.Errorf("got %q", s.Report.Checks)
	}
}
