package registry

import (
	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// deleteVersion returns the records that delete one version. After a soft deletion, unlike a permanent one, its id can still be looked up.
func deleteVersion(s *state.Snapshot, subject string, version int, permanent bool) (int, []state.Record, error) {
	v := s.Version(subject, version)
	if version == latest {
		v = s.Latest(subject)
	}
	switch {
	case !s.Has(subject, true):
		return 0, nil, subjectNotFound(subject)
	case v == nil:
		return 0, nil, versionNotFound(version)
	case v.Deleted && !permanent:
		return 0, nil, errVersionDeleted.with("Subject '%s' Version %d was soft deleted.Set permanent=true to delete permanently", subject, v.Version)
	case isReadOnly(s, subject):
		return 0, nil, readOnly(subject)
	case len(s.ReferencedBy(subject, v.Version, permanent)) > 0:
		return 0, nil, referenced(subject, v.Version)
	case permanent && !v.Deleted:
		return 0, nil, errVersionNotDeleted.with("Subject '%s' Version %d was not deleted first before being permanently deleted", subject, v.Version)
	case !permanent:
		deleted := *v
		deleted.Deleted = true
		return v.Version, []state.Record{deleted.Record()}, nil
	}
	records := []state.Record{s.Noop(), state.ForgetVersion(subject, v.Version)}
	for other := range s.Versions(subject) {
		if other.Version != v.Version {
			return v.Version, records, nil
		}
	}
	return v.Version, append(records, forgetSettings(s, subject)...), nil
}

// deleteSubject returns the records that delete all versions of a subject.
func deleteSubject(s *state.Snapshot, subject string, permanent bool) ([]int, []state.Record, error) {
	switch {
	case !s.Has(subject, true):
		return nil, nil, subjectNotFound(subject)
	case !permanent && !s.Has(subject, false):
		return nil, nil, errSubjectDeleted.with("Subject '%s' was soft deleted.Set permanent=true to delete permanently", subject)
	case isReadOnly(s, subject):
		return nil, nil, readOnly(subject)
	}
	versions, records := []int{}, []state.Record{s.Noop()}
	highest := 0 // includes deleted versions, because compaction keeps only the last deletion of a subject
	for v := range s.Versions(subject) {
		highest = v.Version
		if v.Deleted && !permanent {
			continue
		}
		for _, by := range s.ReferencedBy(subject, v.Version, permanent) {
			for other := range s.Uses(by.Context, by.ID) {
				if other.Subject != subject && (permanent || !other.Deleted) {
					return nil, nil, referenced(subject, v.Version)
				}
			}
		}
		if permanent && !v.Deleted {
			return nil, nil, errSubjectNotDeleted.with("Subject '%s' was not deleted first before being permanently deleted", subject)
		}
		versions = append(versions, v.Version)
		records = append(records, state.ForgetVersion(subject, v.Version))
	}
	if !permanent {
		return versions, []state.Record{state.DeleteSubject(subject, highest)}, nil
	}
	return versions, append(records, forgetSettings(s, subject)...), nil
}

func referenced(subject string, version int) *apiError {
	return errReferenceExists.with("One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=%s,version=%d}.", subject, version)
}

// isReadOnly reports whether the mode forbids a change of a subject or of its configuration. The global mode does not protect the global
// configuration, unlike in Confluent's registry, because existing scripts may change the level under READONLY.
func isReadOnly(s *state.Snapshot, subject string) bool {
	if subject == "" {
		subject = state.GlobalContext
	}
	mode := s.ModeInScope(subject)
	return mode == "READONLY" || mode == "READONLY_OVERRIDE"
}

// forgetSettings returns what takes back the configuration and mode of a subject that is gone.
func forgetSettings(s *state.Snapshot, subject string) []state.Record {
	var records []state.Record
	if s.Mode(subject) != "" {
		records = append(records, state.SetMode(subject, ""))
	}
	if s.Config(subject) != nil {
		records = append(records, state.SetConfig(subject, nil))
	}
	return records
}
