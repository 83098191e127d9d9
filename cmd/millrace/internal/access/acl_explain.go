package access

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/config"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

func aclExplainCommand() *cobra.Command {
	var (
		out  command.OutputFlag
		c    command.Connection
		host string
	)
	cmd := &cobra.Command{
		Use: "explain " + aclRuleUse, Short: "Show whether a principal is authorized, and which ACL decides",
		Long: `Explain says whether a principal may perform an operation on a resource, and which ACL or setting decides that. It asks the
cluster for its ACLs and the settings of its authorizer, and applies the rules of Apache Kafka's StandardAuthorizer.

It exits with 0 when the operation is allowed and with 1 when it is denied.`,
		Example: "  millrace acl explain orders write topic:orders-eu\n  millrace acl explain orders read group:billing --host 10.0.0.7",
		Args:    command.Arguments(3, 3, aclRuleUse), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	cmd.Flags().StringVar(&host, "host", "", "the client's address; without it, ACLs for a specific host or network are ignored")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		requested, err := parseACLRule(args, host)
		switch {
		case err != nil:
			return err
		case len(requested) > 1 || requested[0].Pattern != kmsg.ACLResourcePatternTypeLiteral || requested[0].Name == "*":
			return command.Usagef("%s explains one operation on one resource", cmd.CommandPath())
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		settings, err := authorizer(cmd.Context(), cl)
		if err != nil {
			return err
		}
		rules, err := access.Rules(cmd.Context(), cl.Requestor(), &requested[0].Resource)
		if err != nil && settings.on {
			return err
		}
		allowed, why := settings.decide(requested[0], rules)
		word := "may"
		if !allowed {
			word = "may not"
			why += settings.proviso(requested[0], rules)
		}
		d := decision{requested[0].Principal, access.Word(requested[0].Operation), requested[0].Resource.String(), allowed, why}
		if err := out.Print(cmd, d, fmt.Sprintf("%s %s %s %s: %s\n", d.Principal, word, d.Operation, d.Resource, why)); err != nil {
			return err
		}
		if resource := effects.Resource(cmd.Context(), cl.Client, requested[0].Resource); resource.Warning != "" {
			// Verdict: harmless.
			command.Warn(cmd, resource.Warning)
		}
		if !allowed {
			return command.ExitCode(1)
		}
		return nil
	}
	return cmd
}

// decision is what `acl explain --output json` prints.
type decision struct {
	Principal string `json:"principal"`
	Operation string `json:"operation"`
	Resource  string `json:"resource"`
	Allowed   bool   `json:"allowed"`
	Why       string `json:"why"`
}

// authorizerSettings are the broker settings that decide access in addition to the ACLs.
type authorizerSettings struct {
	on, open bool
	super    []string
	hidden   []string // those that are set and that brokers do not show
}

// authorizer reads the settings of a broker's authorizer.
func authorizer(ctx context.Context, c *command.Cluster) (s authorizerSettings, err error) {
	brokers, err := c.Admin.ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return s, fmt.Errorf("the brokers cannot be listed: %w", err)
	}
	entries, err := config.Entries(ctx, c, config.Entity{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(brokers[0].NodeID))}, false)
	if err != nil {
		return s, err
	}
	for _, e := range entries {
		if e.Value == nil {
			if e.Name == "super.users" || e.Name == "allow.everyone.if.no.acl.found" {
				s.hidden = append(s.hidden, e.Name)
			}
			continue
		}
		switch e.Name {
		case "authorizer.class.name":
			s.on = strings.TrimSpace(*e.Value) != ""
		case "allow.everyone.if.no.acl.found":
			s.open = strings.EqualFold(strings.TrimSpace(*e.Value), "true")
		case "super.users":
			for user := range strings.SplitSeq(*e.Value, ";") {
				if user = strings.TrimSpace(user); user != "" {
					s.super = append(s.super, user)
				}
			}
		}
	}
	return s, nil
}

// implying returns the operations that allow another one as well.
func implying(operation kmsg.ACLOperation) (all []kmsg.ACLOperation) {
	for _, code := range acl.ImpliedBy(int8(operation)) {
		all = append(all, kmsg.ACLOperation(code))
	}
	return all
}

// decide says whether something is allowed, and by what, in the order in which a broker decides: super users, entries that deny, entries that
// allow, what is without entries.
func (s authorizerSettings) decide(requested access.Rule, rules []access.Rule) (allowed bool, why string) {
	switch {
	case !s.on:
		return true, "authorizer.class.name is not set, so everything is allowed"
	case slices.Contains(s.super, requested.Principal):
		return true, "it is among super.users"
	}
	var allows *access.Rule
	client := acl.ParseHosts(requested.Host)
	for i := range rules {
		r := &rules[i]
		if r.Principal != requested.Principal && r.Principal != "User:*" || !r.Entry().Hosts().Includes(client) {
			continue
		}
		switch covers := r.Operation == requested.Operation || r.Operation == kmsg.ACLOperationAll; {
		case r.Permission == kmsg.ACLPermissionTypeDeny && covers:
			return false, "the entry `" + r.String() + "` denies it"
		case r.Permission == kmsg.ACLPermissionTypeAllow && (covers || slices.Contains(implying(requested.Operation), r.Operation)) && allows == nil:
			allows = r
		}
	}
	switch {
	case allows != nil:
		return true, "the entry `" + allows.String() + "` allows it"
	case len(rules) > 0:
		return false, fmt.Sprintf("%s about the resource, and none allows it", areEntries(len(rules)))
	case s.open:
		return true, "no entry is about the resource, and allow.everyone.if.no.acl.found is true"
	}
	return false, "no entry is about the resource"
}

// proviso names the principal's inactive ACLs, and says which settings may decide otherwise, as brokers do not show them.
func (s authorizerSettings) proviso(requested access.Rule, rules []access.Rule) string {
	text := ""
	for _, r := range rules {
		if r.Inactive && (r.Principal == requested.Principal || r.Principal == acl.AnyUser) {
			text += ". The entry `" + r.String() + "` is inactive until it is created again"
		}
	}
	if slices.Contains(s.hidden, "super.users") {
		text += fmt.Sprintf(". Brokers do not show super.users: if %s is among them, it may do everything", requested.Principal)
	}
	if len(rules) == 0 && slices.Contains(s.hidden, "allow.everyone.if.no.acl.found") {
		text += ". Nor do they show allow.everyone.if.no.acl.found, which may allow what no entry is about"
	}
	return text
}

func areEntries(n int) string {
	if n == 1 {
		return "there is 1 entry"
	}
	return fmt.Sprintf("there are %d entries", n)
}
