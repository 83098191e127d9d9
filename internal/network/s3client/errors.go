package s3client

import (
	"errors"
	"net/http"
	"slices"

	"github.com/minio/minio-go/v7"
)

// temporaryCodes are the errors with a status below 500 after which the same request may succeed.
var temporaryCodes = []string{"RequestTimeout", "ExpiredToken", "TokenRefreshRequired", "OperationAborted", "ConditionalRequestConflict",
	"RequestTimeTooSkewed", "IncompleteBody", "BadDigest", "SlowDown", "Throttling", "ThrottlingException", "KMS.ThrottlingException", "InternalError"}

// Temporary reports whether a request that failed with err may succeed when it is repeated.
func Temporary(err error) bool {
	e, isS3Error := errors.AsType[minio.ErrorResponse](err)
	switch {
	case !isS3Error, slices.Contains(temporaryCodes, e.Code):
		return true
	case e.StatusCode >= 500:
		return e.StatusCode != http.StatusNotImplemented
	}
	return e.StatusCode == http.StatusRequestTimeout || e.StatusCode == http.StatusTooManyRequests
}
