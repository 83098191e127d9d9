package view

import (
	"context"
	"fmt"
)

// CompleteTables returns the topics that a stored view reads as tables, and of which it needs all rows.
func CompleteTables(props map[string]string) []string {
	v, err := Parse(props)
	if err != nil {
		return nil
	}
	return v.outline.Tables
}

// probeCascades refuses a table of MySQL or MariaDB whose topic lacks the changes of foreign keys. Nothing shows when they happen.
func (v *View) probeCascades(ctx context.Context) error {
	cascading := workerOf(ctx).Cascading
	if cascading == nil || v.outline.Tables == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	if topic := cascading(ctx, v.outline.Tables); topic != "" {
		return fmt.Errorf("the table of %s has a foreign key with CASCADE or SET NULL, whose changes the binlog lacks, so the view would "+
			"keep the old rows. If the application changes those rows itself, or the query joins them with their parents, "+
			"read the topic with (history = 'partial')", topic)
	}
	return nil
}
