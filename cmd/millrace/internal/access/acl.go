package access

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

func ACLCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "acl",
		Short: "Grant and deny permissions, and explain authorization decisions",
		Long: `Acl lists and changes the access control lists of a cluster. An ACL allows or denies a principal an operation on a resource:

  PRINCIPAL   a user such as alice, or User:alice; '*' is all of them
  OPERATION   read, write, create, delete, alter, describe, describe-configs, alter-configs, idempotent-write, cluster-action,
              create-tokens, describe-tokens or all; several with commas
  RESOURCE    topic:NAME, group:NAME, txn:NAME, token:ID, user:NAME or cluster. NAME* matches a prefix, and * all names`,
		Example: `  millrace acl allow orders write topic:orders*
  millrace acl deny '*' delete 'topic:*'
  millrace acl list topic:orders-eu
  millrace acl explain orders write topic:orders-eu
  millrace acl remove orders write topic:orders*`,
		GroupID: command.ClientGroup,
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(aclListCommand(), aclAddCommand("allow", kmsg.ACLPermissionTypeAllow), aclAddCommand("deny", kmsg.ACLPermissionTypeDeny), aclRemoveCommand(), aclExplainCommand(), aclLearnCommand())
	return cmd
}

func parseACLResource(text string) (access.Resource, error) {
	if text == "cluster" {
		return access.Resource{Kind: kmsg.ACLResourceTypeCluster, Name: access.ClusterName, Pattern: kmsg.ACLResourcePatternTypeLiteral}, nil
	}
	word, name, ok := strings.Cut(text, ":")
	for _, k := range access.Kinds {
		if k.Word != word || !ok || name == "" {
			continue
		}
		r := access.Resource{Kind: k.Kind, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
		if prefix, is := strings.CutSuffix(name, "*"); is && prefix != "" {
			r.Name, r.Pattern = prefix, kmsg.ACLResourcePatternTypePrefixed
		}
		if k.Kind == kmsg.ACLResourceTypeUser && r.Name != "*" {
			r.Name = aclPrincipal(r.Name)
		}
		return r, nil
	}
	return access.Resource{}, command.Usagef("%q is no resource; it is topic:NAME, group:NAME, txn:NAME, token:ID, user:NAME or cluster", text)
}

// aclPrincipal returns a principal as ACLs store it. A name without a principal type gets the prefix "User:".
func aclPrincipal(text string) string {
	if strings.Contains(text, ":") {
		return text
	}
	return "User:" + text
}

func parseACLOperations(text string) (all []kmsg.ACLOperation, err error) {
	for word := range strings.SplitSeq(text, ",") {
		op, err := kmsg.ParseACLOperation(strings.TrimSpace(word))
		if err != nil || op < kmsg.ACLOperationAll {
			return nil, command.Usagef("%q is no operation; `acl --help` lists them", word)
		}
		all = append(all, op)
	}
	return all, nil
}

// withPermission returns the entries, each with the permission.
func withPermission(rules []access.Rule, permission kmsg.ACLPermissionType) (all []access.Rule) {
	for _, r := range rules {
		r.Permission = permission
		all = append(all, r)
	}
	return all
}

func aclListCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use: "list [RESOURCE]", Aliases: []string{"ls"}, Short: "List all ACLs, or those that apply to a resource",
		Example: "  millrace acl list\n  millrace acl list topic:orders-eu", Args: cobra.MaximumNArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	c.ControllerFlag(cmd)
	out.Flag(cmd, "table")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var about *access.Resource
		if len(args) > 0 {
			r, err := parseACLResource(args[0])
			if err != nil {
				return err
			}
			about = &r
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		rules, err := access.Rules(cmd.Context(), cl.Requestor(), about)
		if err != nil {
			return err
		}
		list := out.Listing(cmd, "RESOURCE", "PERMISSION", "PRINCIPAL", "OPERATION", "HOST")
		for _, r := range rules {
			resource, operation := r.Resource.String(), access.Word(r.Operation)
			permission := strings.ToLower(r.Permission.String())
			line := map[string]string{
				"resource": resource, "permission": permission, "principal": r.Principal, "operation": operation, "host": r.Host,
			}
			host := r.Host
			if r.Inactive {
				line["state"] = "inactive"
				host += " (inactive)"
			}
			list.Add(line, resource, permission, r.Principal, operation, host)
		}
		return list.End("There are no entries.")
	}
	return cmd
}

// parseACLRule reads PRINCIPAL OPERATION RESOURCE, which may name several operations.
func parseACLRule(args []string, host string) (rules []access.Rule, err error) {
	operations, err := parseACLOperations(args[1])
	if err != nil {
		return nil, err
	}
	resource, err := parseACLResource(args[2])
	if err != nil {
		return nil, err
	}
	for _, op := range operations {
		rules = append(rules, access.Rule{Resource: resource, Principal: aclPrincipal(args[0]), Host: host, Operation: op})
	}
	return rules, nil
}

const aclRuleUse = "PRINCIPAL OPERATION RESOURCE"

func aclAddCommand(word string, permission kmsg.ACLPermissionType) *cobra.Command {
	var (
		c    command.Connection
		host string
	)
	cmd := &cobra.Command{
		Use: word + " " + aclRuleUse, Short: strings.ToUpper(word[:1]) + word[1:] + " a principal an operation",
		Example: "  millrace acl " + word + " orders write topic:orders*", Args: command.Arguments(3, 3, aclRuleUse), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	c.ControllerFlag(cmd)
	cmd.Flags().StringVar(&host, "host", "*", "the client address, or the network such as 10.0.0.0/8, that the ACL applies to")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rules, err := parseACLRule(args, host)
		if err != nil {
			return err
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		added := withPermission(rules, permission)
		if err := addRules(cmd, cl, added); err != nil {
			return err
		}
		for _, r := range added {
			fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", command.Did(cmd, "Added", "Would add"), r)
		}
		if cl.Client != nil {
			if resource := effects.Resource(cmd.Context(), cl.Client, added[0].Resource); resource.Misspelled {
				// Verdict: harmless.
				command.Warn(cmd, resource.Warning)
			}
		}
		if warning := added[0].Warning(); warning != "" {
			cmd.PrintErrln("millrace:", warning)
		}
		return nil
	}
	return cmd
}

// addRules adds the entries of one principal.
func addRules(cmd *cobra.Command, cl *command.Cluster, rules []access.Rule) error {
	if !command.DryRun(cmd) {
		return access.AddRules(cmd.Context(), cl.Requestor(), rules)
	}
	if kind, name, _ := strings.Cut(rules[0].Principal, ":"); kind == "" || name == "" {
		return fmt.Errorf("the principal %q is not of the form type:name", rules[0].Principal)
	}
	if err := acl.CheckHost(rules[0].Host); err != nil {
		return err
	}
	if _, err := access.RulesLike(cmd.Context(), cl.Requestor(), rules); err != nil { // fails without an authorizer
		return err
	}
	return cl.May(cmd, kmsg.ACLOperationAlter)
}

func aclRemoveCommand() *cobra.Command {
	var (
		c    command.Connection
		host string
		yes  command.YesFlag
	)
	cmd := &cobra.Command{
		Use: "remove " + aclRuleUse, Aliases: []string{"rm"}, Short: "Remove ACLs, whether they allow or deny",
		Long:    "Remove deletes the matching ACLs, whether they allow or deny. It asks for confirmation on a terminal, but not in a script.",
		Example: "  millrace acl remove orders write topic:orders*", Args: command.Arguments(3, 3, aclRuleUse), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	c.ControllerFlag(cmd)
	cmd.Flags().StringVar(&host, "host", "", "only ACLs with exactly this host")
	yes.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rules, err := parseACLRule(args, host)
		if err != nil {
			return err
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		if err := yes.Confirm(cmd, "Remove the entries that allow or deny %s?", strings.Join(args, " ")); err != nil {
			return err
		}
		remove := access.RemoveRules
		if command.DryRun(cmd) {
			if err := cl.May(cmd, kmsg.ACLOperationAlter); err != nil {
				return err
			}
			remove = access.RulesLike
		}
		removed, err := remove(cmd.Context(), cl.Requestor(), withPermission(rules, kmsg.ACLPermissionTypeAny))
		for _, r := range removed {
			fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", command.Did(cmd, "Removed", "Would remove"), r)
		}
		if err == nil && len(removed) == 0 {
			return fmt.Errorf("there is no such entry; %s shows those about the resource", c.Suggest("acl", "list", args[2]))
		}
		return err
	}
	return cmd
}
