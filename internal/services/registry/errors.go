package registry

import "fmt"

// apiError is an error as clients see it: the first three digits of the code are the HTTP status.
type apiError struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *apiError) Error() string { return e.Message }

func (e *apiError) status() int {
	if e.Code < 1000 {
		return e.Code
	}
	return e.Code / 100
}

// errorCode makes errors of one code.
type errorCode int

func (c errorCode) with(format string, args ...any) *apiError {
	return &apiError{int(c), fmt.Sprintf(format, args...)}
}

// The codes of Confluent's registry.
const (
	errNotFound          errorCode = 404
	errMethod            errorCode = 405
	errNotAcceptable     errorCode = 406
	errMediaType         errorCode = 415
	errSubjectNotFound   errorCode = 40401
	errVersionNotFound   errorCode = 40402
	errSchemaNotFound    errorCode = 40403
	errSubjectDeleted    errorCode = 40404
	errSubjectNotDeleted errorCode = 40405
	errVersionDeleted    errorCode = 40406
	errVersionNotDeleted errorCode = 40407
	errNoSubjectConfig   errorCode = 40408
	errNoSubjectMode     errorCode = 40409
	errIncompatible      errorCode = 40901
	errMirroredID        errorCode = 41201 // Millrace's own
	errBadRequest        errorCode = 400
	errUnprocessable     errorCode = 422
	errInvalidSchema     errorCode = 42201
	errInvalidVersion    errorCode = 42202
	errInvalidLevel      errorCode = 42203
	errInvalidMode       errorCode = 42204
	errNotPermitted      errorCode = 42205
	errReferenceExists   errorCode = 42206
	errInvalidSubject    errorCode = 42208
	errTooLarge          errorCode = 42209
	errInvalidRuleSet    errorCode = 42210
	errContextNotEmpty   errorCode = 42211
	errStore             errorCode = 50001
	errTimeout           errorCode = 50002
	errForwarding        errorCode = 50003
	errNoLeader          errorCode = 50004
)

func subjectNotFound(subject string) *apiError {
	return errSubjectNotFound.with("Subject '%s' not found.", subject)
}

func versionNotFound(version int) *apiError {
	return errVersionNotFound.with("Version %d not found.", version)
}

// invalidSubject has the words of Confluent's registry, which clients compare.
func invalidSubject(subject string) *apiError {
	return errInvalidSubject.with("The specified subject '%s' is not a valid.", subject)
}

func readOnly(subject string) *apiError {
	return errNotPermitted.with("Subject %s is in read-only mode", subject)
}
