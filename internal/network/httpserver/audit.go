package httpserver

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
)

// Audit logs a change, or a denial if the status is 403, with the principal that asked for it. A request without a user is not
// logged. Bodies and error messages are left out, because they may contain secrets. The log may be nil.
func Audit(log *slog.Logger, r *http.Request, service, resource string, status int) {
	user, _ := IdentityOf(r)
	if log == nil || user.Name == "" {
		return
	}
	principal := user.Name
	if user.Principal != nil {
		principal = user.Principal.String()
	}
	level, message := slog.LevelInfo, "a user made a change"
	switch {
	case status == http.StatusForbidden:
		level, message = slog.LevelWarn, "a request was denied"
	case status >= http.StatusBadRequest:
		level, message = slog.LevelWarn, "a change was refused or has failed"
	}
	log.Log(Auditing(r.Context()), level, message, "service", service, "principal", principal, "client", r.RemoteAddr,
		"resource", fmt.Sprintf("%.300s", resource), "method", r.Method, "path", fmt.Sprintf("%.1000s", r.URL.RequestURI()), "status", status)
}

// StatusRecorder remembers the status of a response, for Audit.
type StatusRecorder struct {
	http.ResponseWriter
	Status int
}

// RecordStatus wraps a writer.
func RecordStatus(w http.ResponseWriter) *StatusRecorder { return &StatusRecorder{w, http.StatusOK} }

// WriteHeader implements http.ResponseWriter.
func (s *StatusRecorder) WriteHeader(status int) {
	s.Status = status
	s.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (s *StatusRecorder) Unwrap() http.ResponseWriter { return s.ResponseWriter }

type auditKey struct{}

// Auditing marks the context of a log call whose line belongs to the audit trail.
func Auditing(ctx context.Context) context.Context { return context.WithValue(ctx, auditKey{}, true) }

// IsAuditing reports whether a context comes from Auditing.
func IsAuditing(ctx context.Context) bool { return ctx.Value(auditKey{}) != nil }

// KeepAudit returns a logger that writes the audit trail whatever its level.
func KeepAudit(log *slog.Logger) *slog.Logger { return slog.New(auditHandler{log.Handler()}) }

type auditHandler struct{ slog.Handler }

func (h auditHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.Handler.Enabled(ctx, level) || IsAuditing(ctx)
}

func (h auditHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return auditHandler{h.Handler.WithAttrs(attrs)}
}

func (h auditHandler) WithGroup(name string) slog.Handler {
	return auditHandler{h.Handler.WithGroup(name)}
}
