//go:build unix

package assess

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// This file and upgrade_connectors.go find what the upgrade steps of CHANGELOG.md apply to. Each release replaces their rules.

// assessUpgrade checks a cluster that runs the last release.
func (r *report) assessUpgrade(ctx context.Context, cl *command.Cluster) error {
	features, err := access.ProbeFeatures(ctx, cl.Client)
	if err != nil {
		return err
	}
	if !features.IsMillrace {
		return command.Usagef("the cluster does not run Millrace; leave out --upgrade to assess a migration")
	}
	s := &survey{report: r, cluster: cl}
	s.run(ctx, check{"health", s.health}, check{"acls", s.networkACLs}, check{"groups", s.shareGroupDefaults})
	r.add(manual, "changelog", "", "Read the upgrade steps in the changelog. Some depend on your records, scripts and REST proxies, which "+
		"this command does not see.")
	return nil
}

func (s *survey) networkACLs(ctx context.Context) error {
	rules, err := access.Rules(ctx, s.cluster.Client, nil)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	for _, rule := range rules {
		switch {
		case !strings.Contains(rule.Host, "/") || acl.CheckHost(rule.Host) != nil:
		case rule.Permission == kmsg.ACLPermissionTypeDeny:
			s.add(change, "acls", rule.String(), "A deny for a network applies on each broker as soon as it is upgraded. Remove it first if "+
				"you do not want that.")
		case rule.Inactive:
			s.add(change, "acls", rule.String(), "An allow for a network stays inactive. Create it again after the upgrade, or remove it.")
		}
	}
	return err
}

// changedGroupDefaults has the settings of share groups whose defaults change.
var changedGroupDefaults = map[string]string{
	"share.isolation.level": "The group will skip aborted records, and wait behind open transactions. For the former behaviour, set " +
		"share.isolation.level=read_uncommitted.",
	"share.delivery.count.limit": "The group will retry a record for up to an hour after its fifth failure. For the former behaviour, set " +
		"share.delivery.count.limit=5.",
}

func (s *survey) shareGroupDefaults(ctx context.Context) error {
	groups, err := s.cluster.Admin.ListGroups(ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, g := range groups.Sorted() {
		if g.ProtocolType == "share" {
			names = append(names, g.Group)
		}
	}
	described, err := configs.Query{Kind: configs.Group}.Describe(ctx, s.cluster.Client, names...)
	for _, name := range names {
		if err := described[name].Err; err != nil {
			s.add(unknown, "groups", name, "The settings were not checked: %v", err)
		}
		for _, e := range described[name].Sorted() {
			if text := changedGroupDefaults[e.Name]; text != "" && e.Source == kmsg.ConfigSourceDefaultConfig {
				s.add(change, "groups", name, "%s", text)
			}
		}
	}
	return err
}
