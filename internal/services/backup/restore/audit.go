package restore

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// findAuditTopic looks for the topic that the target's nodes create and write by themselves. It may not exist yet.
func (r *Restore) findAuditTopic(ctx context.Context) error {
	if !r.o.Whole() {
		return nil
	}
	c, err := r.metadata(ctx)
	if err != nil {
		return err
	}
	broker, err := configs.Query{Kind: configs.Broker}.Of(ctx, r.o.Client, strconv.Itoa(int(c.broker)))
	setting := func(key string) string {
		if value := broker.Value(key); value != nil {
			return strings.TrimSpace(*value)
		}
		return ""
	}
	if name := setting("audit.topic"); setting("authorizer.class.name") != "" && !r.created(name, c.topics[name]) {
		r.auditTopic = name
	}
	return err
}

// withoutAuditTopic returns the request, and excludes the backup's topic that has the name of the target's audit log.
func (r *Restore) withoutAuditTopic() Request {
	q := r.o.Request
	saved := slices.ContainsFunc(r.point.Topics, func(t format.Topic) bool { return t.Name == r.auditTopic })
	if saved && !slices.Contains(q.Exclude, r.auditTopic) {
		q.Exclude = append(slices.Clip(q.Exclude), r.auditTopic)
		r.Plan.note("%s is not restored, because this cluster writes its own audit log there; "+
			"`millrace backup restore %[1]s --as %[1]s-restored %s` restores it under another name", r.auditTopic, format.AtFlag(r.point.Time))
	}
	return q
}
